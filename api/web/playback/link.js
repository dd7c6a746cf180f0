// Estimates the link's rate, in bytes per second, and its latency. Times are in seconds.

/** Until there is a measurement: enough for the smallest rendition only. */
const INITIAL_RATE = 60_000;
/** Of two averages. The lower one counts, so the estimate falls quickly and rises slowly. */
const HALF_LIVES = [0.4, 1.5];
const SAMPLE_S = 0.3;
/** Less data measures the latency rather than the rate. */
const SAMPLE_BYTES = 16_000;
/** The link counts as unsteady for this long after its rate has fallen below `LOW_RATE` and half of its average. */
const UNSTEADY_S = 30;
const LOW_RATE = 250_000;

export class Link {
  #averages = HALF_LIVES.map((halfLife) => ({ halfLife, bytes: INITIAL_RATE / 1_000, seconds: 1 / 1_000 }));
  #latencies = [];
  #requests = 0;
  /** The sample in progress. `wasIdle`: it includes the wait for a first byte. */
  #sample = { start: 0, bytes: 0, wasIdle: true };
  #fellAt = -Infinity;

  get rate() {
    return Math.max(1, Math.min(...this.#averages.map(({ bytes, seconds }) => bytes / seconds)));
  }

  get latency() {
    return Math.min(0.5, ...this.#latencies);
  }

  isUnsteady(now) {
    return now - this.#fellAt < UNSTEADY_S;
  }

  begin(now) {
    if (this.#requests++ === 0) this.#sample = { start: now, bytes: 0, wasIdle: true };
  }

  responded(after) {
    this.#latencies = [...this.#latencies.slice(-15), after];
  }

  /** Also call this with 0 bytes from time to time, because silence is a measurement too. */
  received(bytes, now) {
    this.#sample.bytes += bytes;
    if (this.#requests > 0 && this.#elapsed(now) >= SAMPLE_S) this.#close(now);
  }

  end(now) {
    if (--this.#requests === 0 && (this.#sample.bytes >= SAMPLE_BYTES || !this.#sample.wasIdle)) this.#close(now);
  }

  /** Records a finished measurement. */
  add(bytes, seconds) {
    for (const average of this.#averages) {
      // A fast link is rarely busy, and must still forget.
      const kept = 0.5 ** (Math.max(seconds, bytes >= SAMPLE_BYTES ? SAMPLE_S : 0) / average.halfLife);
      average.bytes = average.bytes * kept + bytes;
      average.seconds = average.seconds * kept + seconds;
    }
  }

  #elapsed(now) {
    const all = now - this.#sample.start;
    return this.#sample.wasIdle ? Math.max(all - this.latency, all / 4) : all;
  }

  #close(now) {
    this.add(this.#sample.bytes, this.#elapsed(now));
    const [quick, slow] = this.#averages.map(({ bytes, seconds }) => bytes / seconds);
    if (quick < Math.min(slow / 2, LOW_RATE)) this.#fellAt = now;
    this.#sample = { start: now, bytes: 0, wasIdle: false };
  }
}
