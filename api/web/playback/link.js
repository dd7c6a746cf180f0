// Estimates the link's rate, in bytes per second, and its latency. Times are in seconds.

/** Until there is a measurement: enough for the smallest rendition only. */
const INITIAL_RATE = 60_000;
/** Of two geometric averages. The lower one counts, so the estimate falls quickly and rises slowly. */
const HALF_LIVES = [0.4, 1.5];
/** Silence counts as this. */
const RATE_MIN = 20_000;
const SAMPLE_S = 0.3;
/** Less data measures the latency rather than the rate. */
const SAMPLE_BYTES = 16_000;
/** The link counts as unsteady for this long after its rate has fallen below `LOW_RATE` and half of its average. */
const UNSTEADY_S = 30;
const LOW_RATE = 250_000;
/** `lowestRate` covers this time. */
const RECENT_S = 15;
/** That of one sample is at least 0.13. */
const EXPIRED_WEIGHT = 0.01;

export class Link {
  #averages = HALF_LIVES.map((halfLife) => ({ halfLife, sum: 0, weight: 0 }));
  /** The number of downloads that compete, and that are not measured. */
  rivals = 0;
  #latencies = [];
  #requests = 0;
  /** The sample in progress. `wasIdle`: it includes the wait for a first byte. */
  #sample = { start: 0, bytes: 0, wasIdle: true };
  #fellAt = -Infinity;
  /** The `rate` after each recent sample, and its `time`. */
  #history = [];

  get rate() {
    return Math.min(...this.#rates);
  }

  get #rates() {
    return this.#averages.map(({ sum, weight }) => (weight ? Math.exp(sum / weight) : INITIAL_RATE));
  }

  get latency() {
    return Math.min(0.5, ...this.#latencies);
  }

  isUnsteady(now) {
    return now - this.#fellAt < UNSTEADY_S;
  }

  /** Returns the lowest of the recent estimates. */
  lowestRate(now) {
    return Math.min(this.rate, ...this.#recent(now).map(({ rate }) => rate));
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
    // After a lost packet, TCP holds data back and then delivers it at once. A longer sample includes both.
    const isSlow = this.#sample.bytes < (this.#elapsed(now) * this.rate) / 2;
    if (this.#requests > 0 && this.#elapsed(now) >= (isSlow ? 2 : 1) * SAMPLE_S) this.#close(now);
  }

  end(now) {
    // The last bytes of a longer response may arrive at once, such as one TLS record.
    const isTelling = this.#sample.wasIdle ? this.#sample.bytes >= SAMPLE_BYTES : this.#elapsed(now) >= SAMPLE_S / 2;
    if (--this.#requests === 0 && isTelling) this.#close(now);
  }

  /** Keeps the estimate, but lets the next measurement outweigh it. */
  expire() {
    for (const average of this.#averages.filter(({ weight }) => weight > EXPIRED_WEIGHT)) {
      Object.assign(average, { sum: (average.sum / average.weight) * EXPIRED_WEIGHT, weight: EXPIRED_WEIGHT });
    }
  }

  /** Records a finished measurement. */
  add(bytes, seconds) {
    const rate = Math.max(bytes / Math.max(seconds, 0.001), RATE_MIN);
    // Beside other downloads, data comes in bursts. Ignoring only the pauses would overestimate the rate.
    if (this.rivals > 0) return;
    for (const average of this.#averages) {
      // A fast link is rarely busy, and must still forget.
      const kept = 0.5 ** (Math.max(seconds, bytes >= SAMPLE_BYTES ? SAMPLE_S : 0) / average.halfLife);
      average.sum = average.sum * kept + (1 - kept) * Math.log(rate);
      average.weight = average.weight * kept + (1 - kept);
    }
  }

  #recent(now) {
    return this.#history.filter(({ time }) => now - time < RECENT_S);
  }

  #elapsed(now) {
    const all = now - this.#sample.start;
    return this.#sample.wasIdle ? Math.max(all - this.latency, all / 4) : all;
  }

  #close(now) {
    const [, slow] = this.#rates;
    this.add(this.#sample.bytes, this.#elapsed(now));
    const [quick] = this.#rates;
    this.#history = [...this.#recent(now), { rate: this.rate, time: now }];
    if (quick < Math.min(slow / 2, LOW_RATE)) this.#fellAt = now;
    this.#sample = { start: now, bytes: 0, wasIdle: false };
  }
}
