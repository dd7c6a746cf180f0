// The system's media controls: the lock screen, media keys and headsets.
import { nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { follow, isVeiled, isWithheld } from "../lib/video.js";

const { mediaSession } = navigator;

/** Shows the title, author and cover of `video` whenever `element` plays. Returns a function that removes them. */
export function showMetadata(video, element) {
  if (!mediaSession) return;
  const artwork =
    isVeiled(video) || isWithheld(video) ? [] : [{ src: reachable(video.thumbnail_url ?? video.cover_url) }];
  const metadata = new MediaMetadata({ title: video.title, artist: nameOf(video.author), artwork });
  const stop = follow(element, ["play"], () => {
    mediaSession.metadata = metadata;
  });
  return () => {
    stop();
    if (mediaSession.metadata === metadata) mediaSession.metadata = null;
  };
}

/** Connects the controls to `player`. `previous` and `next` are functions or `null`. Returns a function that cancels it. */
export function acceptControls(player, { previous, next }) {
  if (!mediaSession) return;
  const handlers = Object.entries({
    play: () => player.play(),
    pause: () => player.pause(),
    stop: () => player.pause(),
    seekto: ({ seekTime }) => player.seek(seekTime),
    seekbackward: ({ seekOffset }) => player.skip(-1, seekOffset),
    seekforward: ({ seekOffset }) => player.skip(1, seekOffset),
    previoustrack: previous,
    nexttrack: next,
  });
  for (const [action, handler] of handlers) setHandler(action, handler);
  const stop = follow(player.element, ["durationchange", "playing", "pause", "seeked", "ratechange"], () => {
    const { duration } = player;
    const { currentTime, playbackRate } = player.element;
    mediaSession.setPositionState?.({
      duration,
      position: Math.min(currentTime, duration),
      playbackRate: playbackRate || 1,
    });
  });
  return () => {
    stop();
    for (const [action] of handlers) setHandler(action, null);
    mediaSession.setPositionState?.();
  };
}

function setHandler(action, handler) {
  try {
    mediaSession.setActionHandler(action, handler);
  } catch {
    // This browser does not have the action.
  }
}
