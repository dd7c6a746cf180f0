// Global types for the JSDoc comments. "openapi" is generated from docs/reference/openapi.json.
import type { components, paths } from "openapi";

type IsSegment<Pattern, Segment> = Pattern extends `{${string}}` ? true : Segment extends Pattern ? true : false;
type IsRoute<Pattern, Path> = Pattern extends `${infer First}/${infer Rest}`
  ? Path extends `${infer Head}/${infer Tail}` ? (IsSegment<First, Head> extends true ? IsRoute<Rest, Tail> : false) : false
  : Path extends `${string}/${string}` ? false : IsSegment<Pattern, Path>;
type Route<Path> = { [Pattern in keyof paths]: IsRoute<Pattern, Path> extends true ? paths[Pattern] : never }[keyof paths];
type Json<T> = { content: { "application/json": T } };
type Body<Item, Method extends string> =
  Item extends Record<Method, { responses: { 200: Json<infer T> } }> ? T
  : Item extends Record<Method, { responses: { 201: Json<infer T> } }> ? T : never;
type OrAny<T> = [T] extends [never] ? any : T;

declare global {
  type Schemas = components["schemas"];
  /** The response to a request such as "GET", `v1/videos/${id}`; `any` if the path is only known at run time. */
  type ApiResponse<Method extends string, Path extends string> = OrAny<Body<Route<`/${Path}`>, Lowercase<Method>>>;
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

  interface Navigator {
    connection?: EventTarget & { saveData: boolean; type?: string };
  }

  var ManagedMediaSource: typeof MediaSource | undefined;

  // Set by boot.js.
  var firstVideo: { id: string; element: HTMLVideoElement; stream: any; source: any } | undefined;
  var firstIndex: { url: string; response: Promise<Response | null> } | undefined;
  var stylesLoaded: Promise<unknown>;
  var firstRequest: { path: string; body: Promise<any> } | undefined;
  var matchLanguage: (preferred: string[]) => string;
}
