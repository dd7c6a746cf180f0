// Global types for the JSDoc comments. "openapi" is generated from docs/reference/openapi.json.
import type { components, paths } from "openapi";

/** "/a/{id}" becomes `/a/${string}`. */
type Template<Pattern> = Pattern extends `${infer Head}{${string}}${infer Tail}`
  ? `${Head}${string}${Template<Tail>}`
  : Pattern;
/** Any path with more segments. */
type Deeper<Pattern> = Pattern extends `${string}/${infer Tail}` ? `${string}/${Deeper<Tail>}` : `${string}/${string}`;
type Routes = paths & { "/edge/nearest": { get: { responses: { 200: Json<NearestNodes> } } } };
type Table = { [Pattern in keyof Routes]: [Template<Pattern>, Deeper<Pattern>, Routes[Pattern]] }[keyof Routes];
type Route<Path, Row extends Table = Table> = Row extends unknown
  ? Path extends Row[0]
    ? Path extends Row[1]
      ? never
      : Row[2]
    : never
  : never;
type Json<T> = { content: { "application/json": T } };
type Body<Item, Method extends string> =
  Item extends Record<Method, { responses: { 200: Json<infer T> } }>
    ? T
    : Item extends Record<Method, { responses: { 201: Json<infer T> } }>
      ? T
      : never;
/** The path is known only at run time. */
type IsDynamic<Path> = string extends Path ? true : false;
type Operation<Method extends string, Path> =
  Route<Path> extends infer Item
    ? Item extends Record<Lowercase<Method>, infer Found extends object>
      ? Found
      : never
    : never;
/** `Path` if the API has this route. A dynamic path is not checked. */
type Known<Method extends string, Prefix extends string, Path extends string> =
  IsDynamic<Path> extends true
    ? any
    : Path extends unknown
      ? [Operation<Method, `${Prefix}${Path}`>] extends [never]
        ? "an unknown route"
        : Path
      : never;
type RequestBody<Found> = Found extends { requestBody?: infer Given }
  ? [Given] extends [never]
    ? never
    : Given extends Json<infer T>
      ? T
      : Blob
  : never;
type Result<Method extends string, Prefix extends string, Path extends string> =
  IsDynamic<Path> extends true ? any : OrEmpty<Body<Route<`${Prefix}${Path}`>, Lowercase<Method>>>;
type OrEmpty<T> = [T] extends [never] ? object : T;
type Options<Sent> = {
  body?: Sent;
  query?: object;
  key?: string;
  token?: string;
  signal?: AbortSignal;
  keepalive?: boolean;
  isFresh?: boolean;
  expiresAt?: number;
  isSlow?: boolean;
  isOnce?: boolean;
};

declare global {
  type NearestNodes = {
    nodes: { url: string; load: number; round_trip_ms: number | null }[];
    load: number;
    cut_off: boolean;
  };
  type Schemas = components["schemas"];
  /** A function that sends a request to a path below `Prefix`. The route, the body and the response are typed. */
  type Send<Prefix extends string> = <M extends string, P extends string>(
    method: M,
    path: P & Known<M, Prefix, P>,
    options?: Options<IsDynamic<P> extends true ? any : RequestBody<Operation<M, `${Prefix}${P}`>>>,
  ) => Promise<Result<M, Prefix, P>>;
  type Readable<P extends string> = P & Known<"GET", "/v1/", P>;
  type Writable<P extends string> = P & Known<"PUT", "/v1/", P>;
  type Resource<P extends string> = Result<"GET", "/v1/", P>;
  type Entry<P extends string> = Resource<P> extends { items: (infer T)[] } ? T : any;

  /** What the recorder knows of a recording: the picture's ratio, whether it lacks sound, and whether a limit ended it. */
  type Recording = {
    ratio: number;
    isSilent?: boolean;
    isAtLimit?: boolean;
    /** The video that played during the takes. */
    original?: { id: string; durationMs: number };
  };

  /** The fields of `POST /v1/videos` that make an upload a remix. Only a stitch has an end. */
  type Recipe = {
    remix_of: string;
    remix_kind: string;
    remix_start_ms: number;
    remix_end_ms?: number;
    own_volume: number;
    source_volume: number;
  };

  /** The source of a remix, as lib/remix_source.js loads it. */
  type LoadedSource = {
    video: Schemas["Video"] | null;
    /** A `blob:` URL, once the download has ended. */
    url: string | null;
    percent: number;
    /** The video is not visible, does not allow remixes, or could not be loaded. */
    problem: "gone" | "closed" | "failed" | null;
    /** Reads the video again, and repeats a failed download. */
    load: () => Promise<void>;
  };

  /** A video that is not posted yet, as lib/drafts.js stores it. */
  interface Draft {
    /** `null` while there is nothing to store. */
    id: string | null;
    title: string;
    /** The other fields that the user has changed, and the trim, as the API names them. `access` includes a `Recipe`. */
    access: Record<string, any>;
    trim: Record<string, number>;
    /** Describes the file. A recording that is running, or was interrupted, has no `size`. */
    source: {
      name: string;
      type?: string;
      size?: number;
      recording?: Recording;
      hasPhotos?: boolean;
      /** The draft with the photos before the last edit. It is deleted once this file is stored. */
      replaces?: string;
    } | null;
    /** Whether the user has switched the recorder's microphone on or off; `null` before that. */
    wantsSound?: boolean | null;
    /** The upload in the cluster. If it `isPosted`, it may have become a video. */
    stored: { id: string; fingerprint: string; isPosted?: boolean } | null;
  }

  /** The draft that a tab has open. */
  interface Upload extends Draft {
    /** "sending" once the user has posted, "checking" when the last byte is sent too, and "done" with the `video`. */
    step: "recording" | "editing" | "sending" | "checking" | "done";
    video?: Schemas["Video"];
    /** `null` despite a `source` if the browser has not kept the file. */
    file: File | null;
    /** Whether the browser has stored the file; `null` until that is known. */
    isKept: boolean | null;
    /** In bytes. */
    sent: number;
    /** More bytes are being sent. */
    isMoving: boolean;
    /** It cannot continue for now. */
    isWaiting: boolean;
    waitsFor?: "network" | "server";
    failure: any;
  }

  /** How a list follows changes. Patterns are those of `match` in lib/changes.js; `id` is the last `*` of the path. */
  type ListRules<Listed = any, Item = any> = {
    /** Converts an entry of the API to an item. */
    keep?: (entry: Listed) => Item;
    /** Identifies an item. Default: its `id`. */
    key?: (item: any) => string;
    /** Returns false for a change that the other rules must ignore. */
    concerns?: (change: any) => boolean;
    /** By pattern: whether the change removes an item. It also makes the list stale. */
    removes?: Record<string, (item: any, id: string, entry: any) => boolean>;
    /** By pattern: the items after this tab's write has returned `result`. It also makes the list stale. */
    edits?: Record<string, (items: any[], result: any, id: string) => any[]>;
    /**
     * By pattern: an item after the change, or `null` to remove it. It applies at once, also to an event, and does not
     * make the list stale. Entries must have the form of items.
     */
    rewrites?: Record<string, (item: any, change: any, id: string) => any>;
    /** These changes make all loaded pages stale. */
    staleAfter?: string[];
    /** These make only the beginning stale, whatever other rules match. Their `edits` may only add items. */
    growsAfter?: string[];
    /** Keeps the items in `withdrawn` if the API refuses the list while it is shown. `rewrites` still apply to them. */
    keepsWithdrawn?: boolean;
    /** These empty the list at once. */
    restartsAfter?: string[];
    /** These empty a list that is not shown, so that it cannot show a hidden item until its reload. */
    forgetsAfter?: string[];
    /** A reload shows each page at once, and reads the first again after a change, so that new items do not wait. */
    isLive?: boolean;
    /** Returns false if a new first page shows that items of later pages have moved. All pages are then reloaded. */
    hasSameOrder?: (oldPage: any, newPage: any) => boolean;
    /** Each load has another order, so the list is never reloaded. */
    isRanked?: boolean;
    /** Nothing is loaded before the first call of `more`. */
    isLazy?: boolean;
  };
  /** The properties or the state of a component. Those that hold API objects have the same name everywhere. */
  type Props = {
    video?: Schemas["Video"] & { ratio?: number };
    user?: Schemas["User"];
    me?: Schemas["Me"];
    comment?: Schemas["Comment"];
    message?: Schemas["Message"];
    session?: Schemas["Session"];
    [name: string]: any;
  };

  /** A message or comment in lib/outbox.js. Times are values of `Date.now()`. */
  type OutboxEntry = {
    /** Its idempotency key. */
    key: string;
    /** Replaces that key in requests, once the message has lost its quote. */
    requestKey?: string;
    /** The id of its account. */
    writer: string;
    /** Where `body` is posted, below `/v1/`. */
    path: string;
    body: { text?: string; video_id?: string; key?: string; reply_to?: string };
    /** For a comment on an unlisted video: the key of its link, which a later page does not know. */
    linkKey?: string;
    /** The name of its recipient, or the title of its video. Empty if that was unknown. */
    title: string;
    /** What the user has typed. */
    text: string;
    /** For a reply: the id of the comment that begins its thread. */
    thread?: string;
    /** Its id will be higher than this one. Absent if its list was not loaded. */
    after?: number;
    /** Orders the entries. */
    writtenAt: number;
    /** When it was first sent. From then on, the cluster may have it. */
    attemptedAt?: number;
    /** It is `unconfirmed` if the cluster may have it, and may have forgotten its key. */
    state: "pending" | "rejected" | "unconfirmed";
    /** Why its last attempt failed, if it is pending. */
    waitsFor?: "network" | "server";
    /** The members of its `Failure`, if it is rejected. */
    rejection?: object;
  };

  /** A result of import/read.js. It has the path of a `file`, or a `url`. Other fields are named as in the API. */
  type FoundVideo = {
    file?: string;
    url?: string;
    /** Stays equal in a later export. */
    key: string;
    title: string;
    description: string;
    /** RFC 3339. */
    time?: string;
    audience: "public" | "unlisted" | "friends" | "private" | "unknown";
    /** Paths, by language. */
    captions: Record<string, string>;
    sensitive: boolean;
    comments_enabled: boolean;
    downloads_enabled?: boolean;
    ai_generated?: boolean;
    language?: string;
    automatic_captions?: boolean;
    trim_start_ms?: number;
    trim_end_ms?: number;
    /** It is `private` only because the followers at this site are other people. */
    was_for_followers?: boolean;
    /** Limits the choice for an unknown audience. */
    was_unlisted?: boolean;
    /** The file may have parts that the author had trimmed away. */
    may_be_uncut?: boolean;
    /** The file is the author's part of a remix, and may have a microphone that was muted there. */
    is_own_part?: boolean;
  };

  interface Navigator {
    connection?: EventTarget & { saveData: boolean; type?: string };
  }

  var ManagedMediaSource: typeof MediaSource | undefined;

  // Set by boot.js.
  var firstVideo: { id: string; element: HTMLVideoElement; stream: any; source: any } | undefined;
  var firstIndex: { url: string; response: Promise<Response | null> } | undefined;
  var firstModules: string[] | undefined;
  var firstTexts: Record<string, Promise<object | null>> | undefined;
  var firstRequest: { path: string; body: Promise<any> } | undefined;
  var matchLanguage: (preferred: string[]) => string;
}
