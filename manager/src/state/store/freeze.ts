/**
 * Freezes the object and everything in it except byte arrays, so that readers of a view cannot change the store. Those get memory of
 * their own: a few bytes would otherwise keep a whole entry, or 64 KB of Node's pool.
 */
export function freeze<T>(value: T): T {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) {
    return value;
  }
  for (const key in value) {
    const part = value[key];
    if (Buffer.isBuffer(part) && part.length < part.buffer.byteLength)
      Object.assign(value, { [key]: Buffer.alloc(part.length, part) });
    else freeze(part);
  }
  return Object.freeze(value);
}
