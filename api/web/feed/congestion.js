// Notices that the video stalls or gets a smaller picture than it could have, and then looks for a node with room.
// A video that plays well causes no request.
import { players } from "./players.js";
import { cancelReload, reloadBetweenVideos } from "./resume.js";
import { GAIN, forgetTrials, isReloadUseful, moveToRoom } from "../lib/room.js";
import { currentNode, pathInSite } from "../lib/server.js";
import { chooseSource, sourcesOf } from "../playback/policy.js";
import { conditions, link, retry, shareLink } from "../playback/scheduler.js";

const CHECK_MS = 500;
/** So many checks in a row must find a problem. */
const CHECKS_MIN = 2;
/** The pause between two looks doubles while they are in vain. Each is up to twice as long, at random. */
const PAUSE_MS = { min: 2_000, max: 120_000 };
/** After a move, the loads of the nodes need time to show it. */
const SETTLE_MS = 30_000;

let badChecks = 0;
let pauseMs = PAUSE_MS.min;
/** The time of the next look, and the time before which not even a new problem causes one: infinite during a look. */
let dueAt = 0;
let settledAt = 0;
/** The link's rate at the last look. */
let lastRate = 0;
/** The highest rate that this `link` has had. */
let peak = { link, rate: 0 };

function check() {
  const player = players.find(({ element, video }) => video && !element.paused);
  if (!player) return;
  peak = { link, rate: Math.max(link.rate, peak.link === link ? peak.rate : 0) };
  const sources = player.stream?.sources ?? sourcesOf(player.video);
  const best = chooseSource(sources, { ...conditions(), rate: Infinity });
  // Only streams measure the link all the time.
  const isSmall = player.stream && chooseSource(sources, conditions(), Infinity).height < best.height;
  badChecks = isSmall || player.state.value === "loading" ? badChecks + 1 : 0;
  if (badChecks === 0 && link.rate >= GAIN * lastRate && settledAt !== Infinity) forgetTrials();
  const path = pathInSite(best.url);
  // No node can make a CDN faster.
  if (badChecks < CHECKS_MIN || path === undefined || performance.now() < settledAt) return;
  const isNewProblem = GAIN * link.rate < lastRate;
  if (isNewProblem) pauseMs = PAUSE_MS.min;
  if (isNewProblem || performance.now() >= dueAt) look({ path, bytes: best.bytes, rate: link.rate });
}

/** @param {import("../lib/room.js").Download} download */
async function look(download) {
  settledAt = Infinity;
  lastRate = download.rate;
  // A node that does not respond is a matter for failover.
  const { outcome, rate } = await moveToRoom(download, shareLink).catch(() => ({ outcome: "stayed", rate: 0 }));
  if (outcome === "moved") {
    link.expire();
    link.add(rate, 1);
    retry();
  }
  // A node outside the policy cannot be tried, so the viewer's own link must have shown that it can do better.
  if (outcome === "outside" && peak.rate >= GAIN * download.rate) reloadBetweenVideos(isStillUseful);
  else if (outcome !== "deferred") cancelReload();
  if (outcome === "moved") pauseMs = PAUSE_MS.min;
  else if (outcome !== "deferred") pauseMs = Math.min(2 * pauseMs, PAUSE_MS.max);
  settledAt = performance.now() + (outcome === "moved" ? SETTLE_MS : PAUSE_MS.min);
  dueAt = performance.now() + (outcome === "deferred" ? PAUSE_MS.min : pauseMs) * (1 + Math.random());
}

async function isStillUseful() {
  return badChecks >= CHECKS_MIN && (await isReloadUseful());
}

// After a failover, what was learned at the previous node does not hold.
currentNode.subscribe(() => {
  forgetTrials();
  if (settledAt === Infinity) return;
  settledAt = dueAt = 0;
  pauseMs = PAUSE_MS.min;
});
setInterval(check, CHECK_MS);
