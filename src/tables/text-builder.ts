// Collects a text that may arrive in millions of tiny parts, such as a quoted cell of empty lines. An array
// takes 8 bytes for each part, and `+=` takes 32, so the parts are joined in blocks.

const blockParts = 1024

export class TextBuilder {
  private blocks = ''
  private parts: string[] = []

  add(text: string): void {
    if (this.parts.push(text) < blockParts) return
    this.blocks += this.parts.join('')
    this.parts = []
  }

  /** Returns the text, and starts a new one. */
  take(): string {
    const text = this.blocks + this.parts.join('')
    this.blocks = ''
    this.parts = []
    return text
  }
}
