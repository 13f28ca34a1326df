// Finds the SDK's property names that a minifier may change. It changes every property of a name, so a name is internal only if
// each of its uses is: the SDK declares it, and no application, library, JSON document or string refers to it.

import ts from 'typescript';

/**
 * The modules whose types describe only the SDK's own objects. The others describe JSON, schemas, or objects of the browser and
 * of OpenTelemetry, which the checker cannot tell from ours.
 */
const internalModule =
  /\/packages\/(client\/src\/(core\/(?!tracing|compression\/(?!codec))|browser\/(?!page))|protocol\/src\/(records|proto)\/|common\/src\/clock)/;
const nodeModule = /\/client\/src\/(node|testing|core\/direct)\//;

const isLibrary = (node: ts.Node) => node.getSourceFile().fileName.includes('/node_modules/');

/** `entryPoints` are the paths of the modules that applications import. */
export function internalNames(program: ts.Program, entryPoints: readonly string[]): string[] {
  const checker = program.getTypeChecker();
  const declared = new Set<string>();
  // The tests of the React hooks count the calls of `Client.scan`.
  const kept = publicNames(program, entryPoints).add('scan');
  const visit = (node: ts.Node, members: Set<string>) => {
    if ((ts.isClassElement(node) || ts.isTypeElement(node)) && node.name && ts.isIdentifier(node.name))
      members.add(node.name.text);
    if (ts.isStringLiteralLike(node) && !ts.isLiteralTypeNode(node.parent)) kept.add(node.text);
    if (ts.isIdentifier(node) && isForeignProperty(checker, node)) kept.add(node.text);
    ts.forEachChild(node, (child) => visit(child, members));
  };
  for (const file of program.getSourceFiles())
    if (!isLibrary(file) && !nodeModule.test(file.fileName)) visit(file, internalModule.test(file.fileName) ? declared : kept);
  return [...declared].filter((name) => !kept.has(name));
}

/**
 * Whether an identifier names a property of a library's type, or one that its type does not declare, as with `any` and `Record`.
 */
function isForeignProperty(checker: ts.TypeChecker, name: ts.Identifier): boolean {
  const owner = ownerOf(checker, name);
  if (owner === undefined) return false;
  const properties = (owner.isUnion() ? owner.types : [owner]).flatMap(
    (type) => checker.getApparentType(type).getProperty(name.text) ?? [],
  );
  return properties.length === 0 || properties.some(({ declarations }) => declarations?.some(isLibrary));
}

/** Returns the type that an identifier is a property of. For an object literal, that is the type which its context expects. */
function ownerOf(checker: ts.TypeChecker, name: ts.Identifier): ts.Type | undefined {
  const { parent } = name;
  if (ts.isPropertyAccessExpression(parent) && parent.name === name) return checker.getTypeAtLocation(parent.expression);
  if (ts.isBindingElement(parent) && ts.isObjectBindingPattern(parent.parent) && (parent.propertyName ?? parent.name) === name)
    return checker.getTypeAtLocation(parent.parent);
  if (ts.isObjectLiteralElement(parent) && ts.isObjectLiteralExpression(parent.parent) && parent.name === name)
    return checker.getContextualType(parent.parent);
  return undefined;
}

/**
 * Returns the properties of every type that an application can reach from the exports, without passing through an `@internal`
 * member.
 */
function publicNames(program: ts.Program, entryPoints: readonly string[]): Set<string> {
  const checker = program.getTypeChecker();
  const exported = entryPoints
    .flatMap((path) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(path) as ts.Node) as ts.Symbol),
    )
    .map((symbol) => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol));
  const types = new Set(exported.flatMap((symbol) => [checker.getDeclaredTypeOfSymbol(symbol), checker.getTypeOfSymbol(symbol)]));
  const names = new Set<string>();
  // The loop also visits the types that it adds.
  for (const type of types) {
    const properties = isOwnObject(type) ? type.getProperties().filter(isPublic) : [];
    const signatures = isOwnObject(type) ? type.getCallSignatures() : [];
    for (const { name } of properties) names.add(name);
    const reached = [
      ...[...properties, ...signatures.flatMap(({ parameters }) => parameters)].map((symbol) => checker.getTypeOfSymbol(symbol)),
      ...signatures.map((signature) => signature.getReturnType()),
      ...(type.isUnionOrIntersection() ? type.types : []),
      ...(hasFlag(type, ts.ObjectFlags.Reference) ? checker.getTypeArguments(type as ts.TypeReference) : []),
      type.getStringIndexType(),
      type.getConstraint(),
    ];
    for (const next of reached) if (next !== undefined) types.add(next);
  }
  return names;
}

const hasFlag = (type: ts.Type, flag: ts.ObjectFlags) => ((type as ts.ObjectType).objectFlags & flag) !== 0;
const isPublic = (member: ts.Symbol) =>
  !member.name.startsWith('#') && !member.getJsDocTags().some(({ name }) => name === 'internal');

/** A mapped type such as `Pick` is declared by a library, but has our properties. */
function isOwnObject(type: ts.Type): boolean {
  if ((type.flags & ts.TypeFlags.Object) === 0) return false;
  return hasFlag(type, ts.ObjectFlags.Mapped) || type.symbol?.declarations?.some(isLibrary) === false;
}
