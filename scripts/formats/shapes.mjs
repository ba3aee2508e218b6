// Asks the type checker for the fields of a message or record. MessagePack and JSON write field names, so
// those names are part of the format. A handwritten sample would not notice that one was renamed or added.
//
// A shape is one of { name }, { literal }, { anyOf }, { items, isTuple } and { fields }. It contains neither
// the names of our own types nor the order of their declarations.

import { join } from 'node:path'
import { API, SymbolFlags } from 'typescript/sync'
import { root } from './build.mjs'

const api = new API({ cwd: root })
const [{ program, checker }] = api
  .createSnapshot({ openProjects: [join(root, 'tsconfig.json')] })
  .getProjects()
export const closeChecker = () => api.close()

function typeNamed(path, name) {
  const file = program.getSourceFile(join(root, 'src', `${path}.ts`))
  const declaration = file?.statements.find((each) => each.name?.text === name)
  if (declaration === undefined) throw new Error(`src/${path}.ts does not declare ${name}`)
  return checker.getDeclaredTypeOfSymbol(checker.getSymbolAtLocation(declaration.name))
}

/** Error codes travel as strings, and their list grows with every release. */
const errorCodes = typeNamed('base/errors', 'ErrorCode').getTypes()
const sortedBy = (items, textOf) => items.sort((a, b) => (textOf(a) < textOf(b) ? -1 : 1))

function unionOf(members) {
  const anyOf = errorCodes.every((code) => members.includes(code))
    ? [{ name: 'ErrorCode' }, ...members.filter((each) => !errorCodes.includes(each)).map(expand)]
    : members.map(expand)
  return { anyOf: sortedBy(anyOf, describe) }
}

const enclosing = new Set()

function expand(type) {
  if (type.isUnionType()) return unionOf(type.getTypes())
  if (type.isLiteralType()) return { literal: type.value }
  const branded = type.isIntersectionType() && type.getTypes().find((each) => each.isIntrinsicType())
  if (branded) return expand(branded)
  if (!type.isObjectType() && !type.isIntersectionType()) return { name: checker.typeToString(type) }
  const isTuple = checker.isTupleType(type)
  if (isTuple || checker.isArrayType(type))
    return { items: checker.getTypeArguments(type).map(expand), isTuple }
  const symbol = type.getAliasSymbol() ?? type.getSymbol()
  const isDerived = type.getAliasTypeArguments().length > 0 || symbol?.name === '__type'
  if (!isDerived && symbol?.declarations[0]?.path.includes('/node_modules/')) return { name: symbol.name }
  if (enclosing.has(type)) return { name: 'recursive' }
  enclosing.add(type)
  const fields = checker
    .getPropertiesOfType(type)
    .filter(({ flags }) => (flags & SymbolFlags.Method) === 0)
    .map((field) => [field.name, expand(checker.getTypeOfSymbol(field))])
  enclosing.delete(type)
  return { fields: Object.fromEntries(sortedBy(fields, ([name]) => name)) }
}

export const shapeOf = (path, name) => expand(typeNamed(path, name))
export const literalsOf = (path, name) => shapeOf(path, name).anyOf.map(({ literal }) => literal)

export function describe({ name, literal, anyOf, items, isTuple, fields }) {
  if (anyOf) return anyOf.map(describe).join('|').replace('false|true', 'boolean')
  if (items) return isTuple ? `[${items.map(describe).join(', ')}]` : `(${describe(items[0])})[]`
  if (!fields) return name ?? (typeof literal === 'string' ? `'${literal}'` : String(literal))
  const described = Object.entries(fields).map(([field, shape]) => `${field}: ${describe(shape)}`)
  return `{${described.join(', ')}}`
}

/** Describes each field separately, so that a new field is a new sample and the others stay as they are. */
export function fieldsOf(label, shape) {
  if (shape.fields === undefined || Object.keys(shape.fields).length === 0)
    return { [label]: describe(shape) }
  const fields = Object.entries(shape.fields).map(([name, field]) => fieldsOf(`${label}.${name}`, field))
  return Object.assign({}, ...fields)
}
