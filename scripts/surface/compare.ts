// Compares a type of a release with today's. Assignability would not do: it takes a new event for a break, and overlooks
// a lost option.
import { TypeScript as ts } from 'typedoc';

/** `out`: grp gives the value, and programs read it. `in`: programs make it. The parameters of a function flow against it. */
export type Flow = 'in' | 'out';

/** What the types alone do not tell. */
export interface Exceptions {
  /** Types that programs only get from grp and hand back, so they can grow like classes. */
  readonly madeByGrp: readonly string[];
  /** Members, such as `MetaState.files`, that are not compared. */
  readonly unchecked: readonly string[];
  /** Whether the subclasses and fakes of this release must compile, too. */
  readonly checksImplementations: boolean;
}

/** The state of the comparisons in one program, which has the types of both sides. */
export interface Comparison extends Exceptions {
  readonly checker: ts.TypeChecker;
  /** The problems of each pair of object types. A pair that is being compared has none, which ends a recursion. */
  readonly known: Map<ts.Type, Map<ts.Type, Partial<Record<Flow, readonly string[]>>>>;
}

interface Place {
  readonly comparison: Comparison;
  readonly flow: Flow;
  /** Such as `BudgetPorts.ownBytes`. */
  readonly name: string;
}

const { TypeFlags, SymbolFlags, SignatureKind } = ts;
/** Of the members that others declare, only these are compared. They lead to the elements of a collection. */
const significant: ReadonlySet<string> = new Set(['__@iterator', '__@asyncIterator', 'next', 'done', 'value']);

/** Says why a program that was written for `old` would not work with `now`. */
export function breaksOf(old: ts.Type, now: ts.Type, place: Place): readonly string[] {
  const { checker } = place.comparison;
  const [given, taken] = place.flow === 'out' ? [now, old] : [old, now];
  if (old === now || given.flags & (TypeFlags.Any | TypeFlags.Never)) return [];
  if (taken.flags & (TypeFlags.Any | TypeFlags.Unknown | TypeFlags.Void)) return [];

  if (old.isUnion() || now.isUnion()) return unionBreaks(old, now, place);
  // A listener for one name gets `Events[Name]`, and never the value of a new event.
  const [oldTable, table] = [tableOf(old), tableOf(now)];
  if (place.flow === 'out' && oldTable !== undefined && table !== undefined) return breaksOf(oldTable, table, place);
  if (isGeneric(old) || isGeneric(now)) return genericBreaks(old, now, place);
  if (isObject(old) && isObject(now)) return remembered(old, now, place);

  // Each side declares its own brands and unique symbols.
  if (old.isIntersection() && now.isIntersection()) {
    return breaksOf(old.types[0] as ts.Type, now.types[0] as ts.Type, place);
  }
  if (old.flags & now.flags & TypeFlags.UniqueESSymbol) return [];
  return checker.isTypeAssignableTo(given, taken) ? [] : changed(old, now, place);
}

function genericBreaks(old: ts.Type, now: ts.Type, place: Place): readonly string[] {
  const { checker } = place.comparison;
  if (place.flow === 'out' && !isGeneric(now)) return changed(old, now, place);
  // A program that knows no type parameter gets its default.
  const usual = isGeneric(old) ? undefined : now.getDefault();
  if (usual !== undefined) return breaksOf(old, usual, place);
  const boundOf = (type: ts.Type): ts.Type =>
    isGeneric(type) ? (checker.getBaseConstraintOfType(type) ?? checker.getUnknownType()) : type;
  return breaksOf(boundOf(old), boundOf(now), place);
}

function changed(old: ts.Type, now: ts.Type, { name, comparison: { checker } }: Place): readonly string[] {
  return [`${name} had ${checker.typeToString(old)}, and has ${checker.typeToString(now)}`];
}

/** The `Table` of `Table[Name]`. */
function tableOf(type: ts.Type): ts.Type | undefined {
  const table = type.flags & TypeFlags.IndexedAccess ? (type as ts.IndexedAccessType).objectType : undefined;
  return table !== undefined && isObject(table) ? table : undefined;
}

function isGeneric(type: ts.Type): boolean {
  if (type.isIntersection()) return type.types.some(isGeneric);
  return (type.flags & (TypeFlags.InstantiableNonPrimitive | TypeFlags.Index)) !== 0;
}

function isObject(type: ts.Type): boolean {
  return type.isIntersection() ? type.types.every(isObject) : (type.flags & TypeFlags.Object) !== 0;
}

/**
 * grp takes each case that it took. It gives only cases that it gave, except that named cases stay and can get company:
 * programs ignore a new error code or `{ type: 'new' }`, but they fail on a new `undefined`.
 */
function unionBreaks(old: ts.Type, now: ts.Type, place: Place): readonly string[] {
  const { checker } = place.comparison;
  const [olds, nows] = [casesOf(old), casesOf(now)];
  const isNamed = (type: ts.Type): boolean => tagsOf(type, checker).size > 0;
  const fewest = (pairs: readonly (readonly [ts.Type, ts.Type])[]): readonly string[] | undefined => {
    let best: readonly string[] | undefined;
    for (const [one, other] of pairs) {
      if (best?.length === 0 || !canMatch(one, other, checker)) continue;
      const found = breaksOf(one, other, place);
      if (best === undefined || found.length < best.length) best = found;
    }
    return best;
  };

  const lost = (place.flow === 'in' ? olds : olds.filter(isNamed)).flatMap(
    (one) => fewest(nows.map((other) => [one, other])) ?? `${place.name} has lost ${checker.typeToString(one)}`,
  );
  const strange = (place.flow === 'in' ? [] : nows)
    .filter((one) => !isNamed(one) || !olds.some((other) => isNamed(other) && isObject(one) === isObject(other)))
    .flatMap(
      (one) => fewest(olds.map((other) => [other, one])) ?? `${place.name} can now be ${checker.typeToString(one)}`,
    );
  return [...new Set([...lost, ...strange])];
}

function casesOf(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type];
}

const knownTags = new WeakMap<ts.Type, ReadonlyMap<string, readonly unknown[]>>();

/** The literals that name a case, by field: `type` → `['joined']`. A literal is its own name. */
function tagsOf(type: ts.Type, checker: ts.TypeChecker): ReadonlyMap<string, readonly unknown[]> {
  const known = knownTags.get(type);
  if (known !== undefined) return known;
  const tags = new Map(type.isLiteral() ? [['', [type.value]]] : []);
  for (const field of isObject(type) && !isForeign(type.symbol) ? type.getProperties() : []) {
    const cases = casesOf(checker.getTypeOfSymbol(field));
    const values = cases.flatMap((one) => (one.isLiteral() ? one.value : []));
    if (values.length === cases.length) tags.set(field.name, values);
  }
  knownTags.set(type, tags);
  return tags;
}

/** Whether two cases can be versions of each other. */
function canMatch(old: ts.Type, now: ts.Type, checker: ts.TypeChecker): boolean {
  if (isGeneric(old) || isGeneric(now) || (old.isIntersection() && now.isIntersection() && !isObject(old))) return true;
  if (!isObject(old) || !isObject(now)) {
    return checker.isTypeAssignableTo(old, now) || checker.isTypeAssignableTo(now, old);
  }
  const tags = tagsOf(now, checker);
  return [...tagsOf(old, checker)].every(
    ([field, values]) => tags.get(field)?.some((one) => values.includes(one)) ?? true,
  );
}

/** Whether the language, Node.js or a dependency declares this class, interface or member. */
function isForeign(symbol: ts.Symbol | undefined): boolean {
  const declaration = symbol?.declarations?.[0];
  if (declaration === undefined || ts.isMappedTypeNode(declaration)) return false;
  return !declaration.getSourceFile().fileName.includes('/node_modules/@grp/');
}

function remembered(old: ts.Type, now: ts.Type, place: Place): readonly string[] {
  const { known } = place.comparison;
  if (!known.has(old)) known.set(old, new Map());
  const byFlow = known.get(old)?.get(now) ?? {};
  known.get(old)?.set(now, byFlow);
  if (byFlow[place.flow] === undefined) {
    byFlow[place.flow] = [];
    byFlow[place.flow] = [...new Set(objectBreaks(old, now, place))];
  }
  return byFlow[place.flow] ?? [];
}

function objectBreaks(old: ts.Type, now: ts.Type, place: Place): readonly string[] {
  const { checker } = place.comparison;
  const [given, taken] = place.flow === 'out' ? [now, old] : [old, now];

  // Such as two promises, or two tuples of one length.
  const [target, otherTarget] = [old, now].map((type) => (type as Partial<ts.TypeReference>).target);
  const parameters = target === otherTarget ? target?.typeParameters : undefined;
  if (parameters !== undefined && (isForeign(old.symbol) || checker.isTupleType(old))) {
    const at = (type: ts.Type, index: number) => checker.getTypeArguments(type as ts.TypeReference)[index] as ts.Type;
    return parameters.flatMap((_, index) => breaksOf(at(old, index), at(now, index), place));
  }

  const lacksForeign = (one: ts.Symbol): boolean =>
    isForeign(one) && !isOptional(one) && !given.getProperties().some(({ name }) => name === one.name);
  if (taken.getProperties().some(lacksForeign)) return changed(old, now, place);
  if (isForeign(old.symbol) && isForeign(now.symbol) && checker.isTypeAssignableTo(given, taken)) return [];

  const indexed = checker.getIndexInfosOfType(old).flatMap(({ keyType, type }) => {
    const other = checker.getIndexInfosOfType(now).find((one) => one.keyType === keyType);
    return other === undefined ? changed(old, now, place) : breaksOf(type, other.type, place);
  });
  const calls = [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) => callBreaks(old, now, kind, place));
  return [...indexed, ...calls, ...memberBreaks(old, now, place)];
}

function isOptional({ flags }: ts.Symbol): boolean {
  return (flags & SymbolFlags.Optional) !== 0;
}

/** A complete set of settings comes from `resolve` of their table, so it has the new ones. */
function isSetting({ declarations: [entry] = [] }: ts.Symbol, checker: ts.TypeChecker): boolean {
  const type = entry && checker.getTypeAtLocation(entry);
  return ['default', 'reason'].every((name) => type?.getProperty(name) !== undefined);
}

/** Each member stays. A new one is optional if programs make the object. */
function memberBreaks(old: ts.Type, now: ts.Type, outer: Place): readonly string[] {
  const { checker, unchecked, madeByGrp } = outer.comparison;
  const flow = madeByGrp.includes((old.aliasSymbol ?? old.getSymbol())?.name ?? '') ? 'out' : outer.flow;
  const byName = (type: ts.Type) => new Map(type.getProperties().map((one) => [one.name.replace(/@\d+$/, ''), one]));
  const [olds, nows] = [byName(old), byName(now)];

  return [...new Map([...nows, ...olds])].flatMap(([name, member]) => {
    const place = placeOf(member, name, { ...outer, flow });
    const [before, after] = [olds.get(name), nows.get(name)];
    if (name === 'prototype' || unchecked.includes(place.name)) return [];
    if (isForeign(member) && !(significant.has(name) && before && after)) return [];

    const type = after === undefined ? now.getStringIndexType() : checker.getTypeOfSymbol(after);
    if (type === undefined) return `${place.name} is gone`;
    const wasNeeded = before !== undefined && !isOptional(before);
    const isNeeded = after !== undefined && !isOptional(after);
    if (place.flow === 'in' && isNeeded && !wasNeeded && !isSetting(after, checker)) {
      return `${place.name} is now required`;
    }
    return before === undefined ? [] : breaksOf(checker.getTypeOfSymbol(before), type, place);
  });
}

/** A member is named after the declaration in which it stands. That of a class flows out, wherever the object goes. */
function placeOf(member: ts.Symbol, name: string, { comparison, flow, name: outer }: Place): Place {
  const declaration = member.declarations?.[0];
  const top = ts.findAncestor(
    declaration,
    (node) => ts.isVariableDeclaration(node) || (!ts.isSourceFile(node) && ts.isSourceFile(node.parent)),
  );
  const owner = isForeign(member) ? outer : ((top as ts.NamedDeclaration | undefined)?.name?.getText() ?? outer);
  const isDirect = top !== undefined && (declaration?.parent === top || ts.isTypeAliasDeclaration(top));
  const isOurs = isDirect && (ts.isClassDeclaration(top) || comparison.madeByGrp.includes(owner));
  return { comparison, flow: isOurs ? 'out' : flow, name: `${owner}.${name}` };
}

/** For each overload that can be called, the function that is given has one that fits. */
function callBreaks(old: ts.Type, now: ts.Type, kind: ts.SignatureKind, place: Place): readonly string[] {
  const [olds = [], nows = []] = [old, now].map((type) => place.comparison.checker.getSignaturesOfType(type, kind));
  const tries =
    place.flow === 'out'
      ? olds.map((one) => nows.map((other) => signatureBreaks(one, other, place)))
      : nows.map((one) => olds.map((other) => signatureBreaks(other, one, place)));
  const breaks = tries.flatMap((found) => found.toSorted((a, b) => a.length - b.length)[0] ?? changed(old, now, place));
  return breaks.length > 0 || !place.comparison.checksImplementations
    ? breaks
    : implementationBreaks(olds, nows, place);
}

/**
 * A subclass or a fake implements a method as its release declared it, so that result must fit each overload of today.
 * This covers results without types of grp, such as `Promise<Uint8Array>`. The others can gain fields.
 */
function implementationBreaks(
  olds: readonly ts.Signature[],
  nows: readonly ts.Signature[],
  place: Place,
): readonly string[] {
  const { checker } = place.comparison;
  const isMethod = ({ declaration }: ts.Signature): boolean =>
    declaration !== undefined && (ts.isMethodDeclaration(declaration) || ts.isMethodSignature(declaration));
  const results = olds.map((one) => one.getReturnType());
  if (!olds.every(isMethod) || !results.every((result) => isBuiltIn(result, checker))) return [];

  return nows
    .map((one) => one.getReturnType())
    .filter((wanted) => !results.some((result) => checker.isTypeAssignableTo(result, wanted)))
    .map((wanted) => `an implementation of ${place.name} must now return ${checker.typeToString(wanted)}`);
}

/** Whether a type consists only of primitives, and of types that others declare. */
function isBuiltIn(type: ts.Type, checker: ts.TypeChecker): boolean {
  if (type.isUnionOrIntersection()) return type.types.every((one) => isBuiltIn(one, checker));
  if (!isObject(type)) return !isGeneric(type);
  const parts = (type as Partial<ts.TypeReference>).target ? checker.getTypeArguments(type as ts.TypeReference) : [];
  return isForeign(type.symbol) && parts.every((one) => isBuiltIn(one, checker));
}

function signatureBreaks(old: ts.Signature, now: ts.Signature, place: Place): readonly string[] {
  const { checker } = place.comparison;
  const declared = ({ parameters }: ts.Signature) =>
    parameters.map(({ valueDeclaration }) => valueDeclaration as ts.ParameterDeclaration);
  const least = (one: ts.Signature): number =>
    declared(one).filter((node) => !ts.isRestParameter(node) && !checker.isOptionalParameter(node)).length;
  if (place.flow === 'out' && least(now) > least(old)) return [`${place.name} needs more arguments`];
  if (now.parameters.length < old.parameters.length && !declared(now).some(ts.isRestParameter)) {
    return [`${place.name} has fewer parameters`];
  }

  const against: Place = { ...place, flow: place.flow === 'out' ? 'in' : 'out' };
  const ofParameters = old.parameters.flatMap((_, index) =>
    breaksOf(old.getTypeParameterAtPosition(index), now.getTypeParameterAtPosition(index), against),
  );
  return [...ofParameters, ...breaksOf(old.getReturnType(), now.getReturnType(), place)];
}
