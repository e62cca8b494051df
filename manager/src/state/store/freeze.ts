/**
 * Deep-freezes a value, except byte arrays, so that readers of a view cannot change the store. Buffer slices are copied: a few
 * bytes would otherwise retain a whole log entry, or 64 KB of Node's buffer pool.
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
