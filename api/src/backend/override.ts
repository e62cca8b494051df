/** `target` with some of its methods replaced. */
export function override<T extends object>(target: T, methods: Partial<T>): T {
  return new Proxy(target, {
    get(_, name) {
      if (Object.hasOwn(methods, name)) return methods[name as keyof T];
      const value = target[name as keyof T];
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

/** An object with these methods. Any other method throws the error that `refuse` returns for its name. */
export function onlyMethods<T extends object>(methods: Partial<T>, refuse: (name: string) => Error): T {
  return new Proxy(methods as T, {
    get(_, name) {
      if (Object.hasOwn(methods, name)) return methods[name as keyof T];
      // `await` checks for a `then` property
      if (name === "then") return undefined;
      return () => {
        throw refuse(String(name));
      };
    },
  });
}
