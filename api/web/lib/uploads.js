// The current upload. It continues while other pages are open, and restarts on another node if one fails.
import { account, asUser, withToken } from "./account.js";
import { newKey } from "./keys.js";
import { keepVideo } from "./records.js";
import { Failure, askNodes, checked } from "./server.js";
import { Store, keep, readKept } from "./store.js";
import { t } from "./texts.js";
import { say } from "../ui/notice.js";

/** When no byte leaves for this time, the node counts as lost. */
const STALL_MS = 20_000;
/** The same for the answer, after the last byte. */
const CHECK_MS = 60_000;

/** The id of the person that the upload belongs to, also while they are logged out. */
let owner = account.value?.id;

/**
 * `file`, `title`, `progress` from 0 to 1, `failure`, and `step`: `"editing"`, `"sending"`, `"checking"` when
 * the last byte is sent, or `"done"` when the cluster has accepted the `video`. `access` has the audience, comment
 * and label fields that the user has changed.
 */
export const upload = new Store(blank());
let sending = null;
/** A node got all of it, and may still publish it. */
let isSent = false;

export function edit(changes) {
  const next = { ...upload.value, ...changes, failure: null };
  // Another file or title is another video.
  next.requestKey = newKey();
  keep(`draft.title.${owner}`, next.title || null);
  upload.value = next;
}

/** `defaults` are the access fields that were shown to the user before any change. */
export async function publish(defaults) {
  const { file, title, access, requestKey } = upload.value;
  sending = new AbortController();
  const { signal } = sending;
  isSent = false;
  set({ step: "sending", progress: 0, failure: null });
  try {
    const fields = { title: title.trim(), ...defaults, ...access, file };
    const video = await asUser(() => withToken((token) => {
      const headers = { Authorization: `Bearer ${token}`, "Idempotency-Key": requestKey };
      return askNodes((node, signal) => send(node, fields, headers, signal), { signal, isPatient: true });
    }));
    if (!video) return set({ step: "editing" });
    keep(`draft.title.${owner}`, null);
    set({ step: "done", video: keepVideo(video) });
  } catch (failure) {
    set({ step: "editing", failure: signal.aborted ? null : failure });
  }
}

export function cancel() {
  if (isSent) say(t("mayAppear"));
  sending?.abort();
}

export function startAnew() {
  upload.value = blank();
}

function blank() {
  const title = readKept(`draft.title.${owner}`) ?? "";
  return { file: null, title, access: {}, requestKey: newKey(), step: "editing", progress: 0, failure: null };
}

function set(changes) {
  upload.value = { ...upload.value, ...changes };
}

/** Sends a form. `fetch` cannot tell how much is sent. */
function send(node, fields, headers, signal) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const form = new FormData();
    for (const [name, value] of Object.entries(fields)) form.append(name, value);
    const request = new XMLHttpRequest();
    request.open("POST", `${node}v1/videos`);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.responseType = "json";
    let timer;
    const abortAfter = (time) => {
      clearTimeout(timer);
      timer = setTimeout(() => request.abort(), time);
    };
    let sent = 0;
    request.upload.onprogress = ({ loaded, total }) => {
      if (loaded > sent) abortAfter(STALL_MS);
      sent = loaded;
      set({ step: "sending", progress: loaded / total });
    };
    request.upload.onload = () => {
      abortAfter(CHECK_MS);
      isSent = true;
      set({ step: "checking", progress: 1 });
    };
    request.onloadend = () => clearTimeout(timer);
    request.onload = () => {
      try {
        resolve(checked(request.status, request.response, request.getResponseHeader("Retry-After")));
      } catch (failure) {
        reject(failure);
      }
    };
    request.onerror = () => reject(new Failure({ detail: "the connection was lost" }));
    request.onabort = request.onerror;
    signal.addEventListener("abort", () => request.abort());
    request.send(form);
    abortAfter(STALL_MS);
  });
}

account.follow((own) => {
  if (!own || own.id === owner) return;
  owner = own.id;
  sending?.abort();
  startAnew();
});

addEventListener("beforeunload", (event) => {
  if (["sending", "checking"].includes(upload.value.step)) event.preventDefault();
});
