// All pages besides the feeds. They load together: see ui/later.js.
import "../lib/nearest.js";
import "../lib/unread.js";

export { Admin } from "../admin/overview.js";
export { Moderation } from "../moderation/console.js";
export { About } from "./about.js";
export { Comments } from "./comments.js";
export { EditCaptions } from "./edit_captions.js";
export { ConfirmLogin, Login, SignUp } from "./login.js";
export { Me } from "./me.js";
export { Messages, Notifications } from "./messages.js";
export { ProviderReturn } from "./oidc.js";
export { NamedProfile, Profile, VideosOf } from "./profile.js";
export { WhyThisVideo } from "./recommendations.js";
export { ResetPassword, VerifyEmail } from "./recovery.js";
export { Search, Tag } from "./search.js";
export { Settings } from "./settings.js";
export { ShareVideo } from "./share_video.js";
export { Statistics } from "./statistics.js";
export { Upload } from "./upload.js";
export { VideoMenu } from "./video_menu.js";
