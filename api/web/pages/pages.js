// All pages besides the newest videos. They load together: see ui/later.js.
import "../lib/inbox.js";
import "../lib/nearest.js";

export { Comments } from "./comments.js";
export { EditTitle } from "./edit_title.js";
export { Login } from "./login.js";
export { Me } from "./me.js";
export { Messages } from "./messages.js";
export { NamedProfile, Profile, VideosOf } from "./profile.js";
export { ResetPassword, VerifyEmail } from "./recovery.js";
export { Settings } from "./settings.js";
export { Upload } from "./upload.js";
