// A Stryker plugin that skips conditions that only affect the wording of a message.
const MESSAGE_NAME = /^(message|notes|warnings|short|detail|onNodes)$|(Text|Warnings)$/;

function isMessage(path) {
  if (path.isTemplateLiteral()) return true;
  const isNamed =
    path.isObjectProperty() || path.isVariableDeclarator() || path.isFunctionDeclaration() || path.isMethod();
  return isNamed && MESSAGE_NAME.test((path.node.key ?? path.node.id).name ?? "");
}

export const strykerPlugins = [
  {
    kind: "Ignore",
    name: "messages",
    value: { shouldIgnore: (path) => (isMessage(path) ? "a message" : undefined) },
  },
];
