// All pages besides the newest videos. They load together: see ui/later.js.
import "../texts/community.js";
import "../texts/moderation.js";
import "../lib/inbox.js";
import "../lib/nearest.js";

export { Moderation } from "../moderation/console.js";
export { About } from "./about.js";
export { Comments } from "./comments.js";
export { Login, SignUp } from "./login.js";
export { Me } from "./me.js";
export { Messages } from "./messages.js";
export { NamedProfile, Profile, VideosOf } from "./profile.js";
export { ResetPassword, VerifyEmail } from "./recovery.js";
export { Settings } from "./settings.js";
export { Upload } from "./upload.js";
export { VideoMenu } from "./video_menu.js";
