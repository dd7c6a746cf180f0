// Tells the browser's engine, for differences that no feature test shows.

/** Returns whether this is Safari, any browser on an iPhone, or another port of WebKit. */
export function isWebKit() {
  return /AppleWebKit/.test(navigator.userAgent) && !/Chrom(e|ium)\//.test(navigator.userAgent);
}
