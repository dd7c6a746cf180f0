// Idempotency keys.

/** Returns a new `Idempotency-Key`. (`crypto.randomUUID` is missing on plain HTTP.) */
export function newKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
