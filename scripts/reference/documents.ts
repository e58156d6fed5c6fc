// Finds the fields of the JSON documents that commands print and nodes serve, for the reference of routes. The "schema"
// of a document is the name of its format, such as `grp.kv.lease/1`.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
// TypeScript 7 has no compiler API yet, so we use version 6, which comes with typedoc.
import { TypeScript as ts } from 'typedoc';

/** The functions that take a schema and a body, and return a JSON document. */
const documentMakers: ReadonlySet<string> = new Set(['document', 'asDocument']);

/**
 * Returns the top-level fields of each document by its schema. A field that holds a list ends in `[]`. The fields are
 * derived from the static types of the expressions that create the documents.
 */
export function documentFields(root: string): ReadonlyMap<string, readonly string[]> {
  const settings = ts.parseConfigFileTextToJson('', readFileSync(join(root, 'tsconfig.base.json'), 'utf8')).config as {
    readonly compilerOptions: object;
  };
  const overrides = { customConditions: ['@grp/source'], typeRoots: [join(root, 'node_modules', '@types')] };
  const { options } = ts.convertCompilerOptionsFromJson({ ...settings.compilerOptions, ...overrides }, root);
  const files = globSync(join(root, 'packages/{host,*-server,node,cli}/src/**/*.ts'));
  const program = ts.createProgram(files, options);
  const checker = program.getTypeChecker();
  const documents = new Map<string, readonly string[]>();

  const visit = (node: ts.Node): void => {
    const [schemas, body] = documentAt(node, checker);
    for (const schema of body === undefined ? [] : schemas) {
      // `asDocument` takes the short form `kv.lease` for `grp.kv.lease/1`. Skip strings that have neither form.
      if (!/^(grp\.)?[a-z-]+\.[a-z.-]+(\/\d+)?$/.test(schema)) continue;
      const fullSchema = schema.startsWith('grp.') ? schema : `grp.${schema}/1`;
      const fields = typesFor(body as ts.Expression, fullSchema, checker).flatMap((type) => fieldsOf(type, checker));
      documents.set(fullSchema, [...new Set([...(documents.get(fullSchema) ?? []), ...fields])].toSorted());
    }
    ts.forEachChild(node, visit);
  };
  for (const file of files) visit(program.getSourceFile(file) as ts.SourceFile);
  return documents;
}

/**
 * If `node` creates a document, returns its possible schemas and its body. Otherwise, the list of schemas is empty. A
 * document is created by a call such as `document(schema, body)`, or by an object literal with a `schema` field.
 */
function documentAt(
  node: ts.Node,
  checker: ts.TypeChecker,
): readonly [readonly string[], (ts.Expression | undefined)?] {
  if (ts.isCallExpression(node)) {
    const [schema, body] = documentMakers.has(node.expression.getText()) ? node.arguments : [];
    return schema === undefined ? [[]] : [textsOf(schema, checker), body];
  }
  // Computing the type of every object would be slow, so look only at literals with a `schema` field or a spread.
  if (
    !ts.isObjectLiteralExpression(node) ||
    !node.properties.some(({ name }) => !name || name.getText() === 'schema')
  ) {
    return [[]];
  }
  const schema = checker.getTypeAtLocation(node).getProperty('schema');
  const declaration = schema?.valueDeclaration;
  if (schema === undefined || declaration === undefined) return [[]];
  const isTemplate = ts.isPropertyAssignment(declaration) && ts.isTemplateExpression(declaration.initializer);
  return [isTemplate ? textsOf(declaration.initializer, checker) : literalsOf(checker.getTypeOfSymbol(schema)), node];
}

/** Returns all strings that an expression can evaluate to, as far as its literal types tell. */
function textsOf(node: ts.Expression, checker: ts.TypeChecker): readonly string[] {
  if (!ts.isTemplateExpression(node)) return literalsOf(checker.getTypeAtLocation(node));
  return node.templateSpans.reduce<readonly string[]>(
    (texts, { expression, literal }) =>
      texts.flatMap((text) => textsOf(expression, checker).map((part) => text + part + literal.text)),
    [node.head.text],
  );
}

function literalsOf(type: ts.Type): readonly string[] {
  return alternatives(type).flatMap((one) => (one.isStringLiteral() ? [one.value] : []));
}

function alternatives(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type];
}

/**
 * Returns the types that the body can have under this schema. If the body is a union, and the schema ends in the value
 * of its `type` field (`….joined/1` for `type: 'joined'`), only the matching cases are returned.
 */
function typesFor(body: ts.Expression, schema: string, checker: ts.TypeChecker): readonly ts.Type[] {
  const all = alternatives(checker.getTypeAtLocation(body));
  const named = all.filter((one) => {
    const type = one.getProperty('type');
    return type !== undefined && literalsOf(checker.getTypeOfSymbol(type)).some((text) => schema.includes(`.${text}/`));
  });
  return named.length > 0 ? named : all;
}

/** Returns the names of a type's fields, apart from `schema` and from those that never have a JSON value. */
function fieldsOf(type: ts.Type, checker: ts.TypeChecker): readonly string[] {
  const noValue = ts.TypeFlags.Undefined | ts.TypeFlags.Null | ts.TypeFlags.Never;
  return checker
    .getPropertiesOfType(type)
    .filter(({ name }) => name !== 'schema')
    .flatMap((field) =>
      alternatives(checker.getTypeOfSymbol(field))
        .filter((value) => (value.flags & noValue) === 0 && value.getCallSignatures().length === 0)
        .map((value) => (checker.isArrayType(value) || checker.isTupleType(value) ? `${field.name}[]` : field.name)),
    );
}
