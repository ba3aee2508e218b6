// Refuses the calls that need Node's streams while a test's fake timers have stopped them.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { isNextTickFaked } from '../../base/system/fake-timers.js'

export function checkStreams(feature: string): void {
  if (!isNextTickFaked()) return
  throw withRemedy(
    new RingspunError('option-invalid', `${feature} cannot work while fake timers replace process.nextTick`),
    "give the fake timers a `toFake` list without 'nextTick'",
  )
}
