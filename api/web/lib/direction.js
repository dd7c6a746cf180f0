// Keeps the direction of a user's text from affecting the text around it.

/** Embeddings, overrides and isolates. Unbalanced ones would reach beyond the text. */
const CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;
export const RIGHT_TO_LEFT = /[\u0590-\u08ff\u200f\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]/u;

export function withoutControls(text) {
  return text.replace(CONTROLS, "");
}

/** Returns `text` for use within a string. An element uses ui/text.js instead. */
export function isolated(text) {
  const plain = withoutControls(text);
  return RIGHT_TO_LEFT.test(plain) ? `\u2068${plain}\u2069` : plain;
}
