import type { Source } from "./files.ts";

/** A path in a `use`, or one in code that begins at `crate` or `super`. */
const PATHS = /\buse ([^;]+);|\b((?:crate|super)(?:::\w+)+)/g;

/**
 * What the modules below the folder `root` of a crate use of each other, as pairs of paths such as `ROOT/logs/json`. A name that a
 * module only passes on counts for the module that has it. Tests are left out.
 */
export function rustImports(files: Source[], root: string): [string, string][] {
  const modules = new Map<string, string>();
  for (const { path, text } of files)
    if (path.startsWith(`${root}/`) && !path.endsWith("/tests.rs"))
      modules.set(
        path.replace(/(\/(mod|lib))?\.rs$/, ""),
        text.replace(/#\[cfg\(test\)\]\n(pub\S* )?mod \w+ \{.*?\n\}/gs, "").replace(/\/\/.*/g, ""),
      );
  const pathsIn = (module: string): string[] =>
    [...(modules.get(module) ?? "").matchAll(PATHS)].flatMap(([, used, inline]) =>
      expand(used ?? inline ?? ""),
    );
  const resolve = (module: string, [name, ...rest]: string[]): string => {
    if (name === "crate") return resolve(root, rest);
    if (name === "self") return resolve(module, rest);
    if (name === "super") return resolve(module.slice(0, module.lastIndexOf("/")), rest);
    if (modules.has(`${module}/${name}`)) return resolve(`${module}/${name}`, rest);
    const passedOn = pathsIn(module).find((path) => path.endsWith(`::${name}`) && isOwn(module, path));
    return passedOn ? resolve(module, passedOn.split("::")) : module;
  };
  const isOwn = (module: string, path: string): boolean =>
    /^(crate|super|self)::/.test(path) || modules.has(`${module}/${path.split("::")[0]}`);
  return [...modules.keys()].flatMap((module) =>
    pathsIn(module)
      .filter((path) => isOwn(module, path))
      .map((path): [string, string] => [module, resolve(module, path.split("::"))]),
  );
}

/** `a::{b, c as d}` is `a::b` and `a::c`. */
function expand(tree: string): string[] {
  const flat = tree.replace(/ as \w+|\s/g, "");
  const next = flat.replace(/([\w:]*)\{([^{}]*)\}/, (_, prefix: string, names: string) =>
    names.replace(/[^,]+/g, `${prefix}$&`),
  );
  return next === flat ? flat.split(",").filter(Boolean) : expand(next);
}
