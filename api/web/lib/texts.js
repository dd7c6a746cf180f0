// The texts of the app, in English and Chinese. Those in `texts/` load later, with the pages that use them.
import { keptStore } from "./store.js";

const DAILY_QUOTA = 3061;
/** After a rejection, a longer wait is shown as a time of day. */
const SHORT_WAIT_MS = 60_000;

/** `"en"`, `"zh"`, or `null` for the browser's language. */
export const chosenLanguage = keptStore("language", null);

export function language() {
  return chosenLanguage.value ?? (navigator.language.startsWith("zh") ? "zh" : "en");
}

/** Returns a text. `values` replace its `{names}`. Of `one|many`, `values.count` chooses. */
export function t(name, values = {}) {
  const [one, many = one] = TEXTS[name][language() === "zh" ? 1 : 0].split("|");
  return (values.count === 1 ? one : many).replace(/\{(\w+)\}/g, (_, value) => values[value]);
}

/** Shortens a count: 12,345 is 12K or 1.2万. */
export function short(count) {
  return new Intl.NumberFormat(language(), { notation: "compact" }).format(count);
}

/** Returns a number of bytes with its unit, such as "1.5 MB". */
export function sizeOf(bytes) {
  const units = ["kB", "MB", "GB", "TB"];
  const power = Math.max(1, Math.min(units.length, Math.floor(Math.log2(bytes) / 10)));
  const size = bytes / 1024 ** power;
  return `${Number(size.toFixed(size < 10 ? 1 : 0))} ${units[power - 1]}`;
}

/** Makes more texts available to `t`. */
export function addTexts(texts) {
  Object.assign(TEXTS, texts);
}

/** Returns the text `{group}.{value}`, or the value itself if only a newer release knows it. */
export function term(group, value) {
  return `${group}.${value}` in TEXTS ? t(`${group}.${value}`) : value;
}

/** Says why a request failed, and what to do. `quota` names the daily quota that applies to the request, if any. */
export function explain(failure, quota) {
  const text = failure.code === DAILY_QUOTA && quota ? t(`exceeded.${quota}`) : causeOf(failure);
  if (failure.status !== 429 || !(failure.retryAt - Date.now() > SHORT_WAIT_MS)) return text;
  const minute = new Date(Math.round(failure.retryAt / 60_000) * 60_000);
  const time = minute.toLocaleString(language(), { weekday: "short", hour: "numeric", minute: "2-digit" });
  return t("tryAgainAt", { text, time });
}

function causeOf(failure) {
  if (failure.isUpgrading) return t("upgrading");
  if (failure.field === "email") return t("wrongEmail");
  const name = `error${failure.code}`;
  if (name in TEXTS) return t(name);
  if (failure.status >= 500) return t("error5001");
  // The server's text is always English, but it is better than none.
  return failure.code ? failure.message : t("error0");
}

const TEXTS = {
  home: ["Home", "首页"],
  upload: ["Upload", "上传"],
  messages: ["Messages", "消息"],
  inbox: ["Inbox", "消息"],
  activity: ["Activity", "互动消息"],
  search: ["Search", "搜索"],
  me: ["Profile", "我"],
  settings: ["Settings", "设置"],
  moderation: ["Moderation", "审核"],
  about: ["About this site", "关于本站"],
  mainMenu: ["Main menu", "主菜单"],
  skip: ["Skip the menu", "跳过菜单"],
  back: ["Back", "返回"],
  close: ["Close", "关闭"],
  cancel: ["Cancel", "取消"],
  undo: ["Undo", "撤销"],
  retry: ["Try again", "重试"],
  notLoaded: ["This part of the app didn’t load.", "此部分未能加载。"],
  reload: ["Reload", "重新加载"],
  loading: ["Loading…", "加载中…"],
  unread: ["{count} unread", "{count} 条未读"],
  save: ["Save", "保存"],
  saved: ["Saved", "已保存"],
  edit: ["Edit", "编辑"],
  remove: ["Remove", "移除"],
  confirm: ["Confirm", "确认"],
  justNow: ["just now", "刚刚"],
  upgrading: [
    "This site is being upgraded. This feature will be available as soon as that is finished.",
    "网站正在升级，升级完成后即可使用此功能。",
  ],
  goneHint: ["The link may be wrong or out of date.", "链接可能有误或已失效。"],
  watchOthers: ["Watch other videos", "看看其他视频"],

  feed: ["Videos", "视频"],
  feeds: ["Feeds", "频道"],
  "feed.for-you": ["For you", "推荐"],
  "feed.following": ["Following", "关注"],
  "feed.latest": ["Latest", "最新"],
  noFollowed: ["Nothing here yet", "这里还没有视频"],
  noFollowedHint: ["Videos from the people you follow appear here.", "你关注的人发布的视频会出现在这里。"],
  findPeople: ["Find people", "去找人"],
  views: ["{short} view|{short} views", "{short} 次播放"],
  whyThisVideo: ["Why this video", "为什么推荐"],
  becauseYouWatched: ["Because you watched “{title}”", "因为你看过“{title}”"],
  "recommended.similar": ["Like videos you watched", "与你看过的相似"],
  "recommended.trending": ["Trending", "热门"],
  "recommended.new": ["New", "新作品"],
  "recommended.following": ["From someone you follow", "你的关注"],
  "recommended.latest": ["Recently posted", "最近发布"],
  videoBy: ["Video by {name}: {title}", "{name} 的视频：{title}"],
  play: ["Play", "播放"],
  soundOn: ["Turn sound on", "打开声音"],
  soundOff: ["Turn sound off", "关闭声音"],
  position: ["Position in the video", "播放进度"],
  like: ["Like", "点赞"],
  comments: ["Comments", "评论"],
  share: ["Share", "分享"],
  copied: ["Link copied", "链接已复制"],
  previous: ["Previous video", "上一个视频"],
  next: ["Next video", "下一个视频"],
  more: ["more", "展开"],
  less: ["less", "收起"],
  noVideos: ["No videos yet", "还没有视频"],
  noVideosHint: ["The first one could be yours.", "来发布第一个吧。"],
  caughtUp: ["You’re all caught up", "已经看完啦"],
  caughtUpHint: ["You’ve seen every video.", "所有视频都看过了。"],
  watchLatest: ["Watch the latest videos", "看看最新视频"],
  lookForMore: ["Check for new videos", "看看有没有新的"],
  noConnection: ["No connection", "没有网络连接"],
  videoFormat: [
    "This browser can’t show this video’s format.",
    "此浏览器无法播放这种格式的视频。",
  ],
  videoGone: ["This video isn’t available.", "这个视频已不存在。"],
  videoUnreachable: ["The video can’t be loaded right now.", "视频暂时无法加载。"],
  logInIfShared: ["Shared with you? Log in", "别人分享给你的？请登录"],
  moreActions: ["More", "更多"],
  inReview: ["In review", "审核中"],
  takenDown: ["Taken down", "已下架"],
  "told.take_down": ["Your video was taken down", "你的视频已被下架"],
  seeWhy: ["See why", "查看原因"],
  "badge.unlisted": ["Unlisted", "凭链接可见"],
  "badge.followers": ["Followers only", "粉丝可见"],
  "badge.private": ["Private", "私密"],
  "badge.sensitive": ["Sensitive", "敏感内容"],
  "badge.ai_generated": ["AI-generated", "AI 生成"],
  sensitiveContent: ["Sensitive content", "敏感内容"],
  sensitiveHint: ["Some people may find this video upsetting.", "此视频可能令人不适。"],
  watchAnyway: ["Watch anyway", "仍要观看"],
  download: ["Download the file", "下载文件"],

  logIn: ["Log in", "登录"],
  logOut: ["Log out", "退出登录"],
  register: ["Sign up", "注册"],
  welcomeBack: ["Welcome back", "欢迎回来"],
  createAccount: ["Create your account", "创建账号"],
  name: ["User name", "用户名"],
  password: ["Password", "密码"],
  noAccount: ["New here?", "还没有账号？"],
  hasAccount: ["Already have an account?", "已有账号？"],
  logInToSee: ["Log in to see your profile", "登录后查看个人主页"],
  logInToTalk: ["Log in to see your messages", "登录后查看消息"],
  logInToManage: ["Log in to manage your account", "登录后管理账号"],
  logInToUpload: ["Log in to share a video", "登录后发布视频"],
  showPassword: ["Show password", "显示密码"],
  hidePassword: ["Hide password", "隐藏密码"],
  passwordHint: ["At least {count} characters", "至少 {count} 个字符"],
  loggedOut: ["You’re logged out.", "已退出登录。"],
  loggedOutHere: [
    "Logged out here, but the server didn’t confirm it. To be sure, log in and check Settings › Devices.",
    "已在本机退出，但服务器未确认。请重新登录后在“设置 › 登录设备”中检查。",
  ],
  sessionEnded: ["Your session has ended. Please log in again.", "登录已失效，请重新登录。"],

  recoveryCodes: ["Recovery codes", "恢复码"],
  saveCodes: ["Save your recovery codes", "请保存恢复码"],
  codesHint: [
    "If you forget your password, each code lets you set a new one, once. Keep them somewhere safe: they won’t be shown again.",
    "忘记密码时，每个恢复码可重设一次密码。恢复码不会再次显示，请妥善保管。",
  ],
  codesFile: [
    "Recovery codes for {name}. Each works once, at {url}",
    "{name} 的恢复码，每个限用一次：{url}",
  ],
  copy: ["Copy", "复制"],
  codesCopied: ["Copied", "已复制"],
  notCopied: ["Can’t copy", "无法复制"],
  saveFile: ["Download", "下载"],
  codesSaved: ["I’ve saved them", "我已保存"],
  codesLater: [
    "Welcome! Remember to create recovery codes in Settings later.",
    "欢迎！请稍后在“设置”中生成恢复码。",
  ],
  codesPurpose: [
    "A recovery code lets you back in if you forget your password.",
    "忘记密码时，可以用恢复码找回账号。",
  ],
  codesLeft: ["{count} left", "剩余 {count} 个"],
  codesReplace: [
    "You have {count} unused code. New codes replace it.|You have {count} unused codes. New codes replace them.",
    "你还有 {count} 个未使用的恢复码，生成新的后它们将失效。",
  ],
  noCodes: ["You have no recovery codes.", "你还没有恢复码。"],
  newCodes: ["Create new codes", "生成新的恢复码"],

  forgotPassword: ["Forgot your password?", "忘记密码？"],
  resetPassword: ["Reset password", "重设密码"],
  resetHint: [
    "Enter one of your recovery codes, or a code that you were sent. You’ll be logged out on all other devices.",
    "请输入一个恢复码或你收到的验证码。其他设备都将退出登录。",
  ],
  resetLinkHint: [
    "Choose a new password. You’ll be logged out on all other devices.",
    "请设置新密码。其他设备都将退出登录。",
  ],
  code: ["Code", "验证码"],
  resetCode: ["Code", "恢复码或验证码"],
  mailCode: ["Email me a code", "通过邮件获取验证码"],
  haveCode: ["I have a code", "我已有验证码或恢复码"],
  mailCodeHint: [
    "We’ll send a code to the email address that you confirmed for your account.",
    "我们会把验证码发送到账号已验证的邮箱。",
  ],
  sendCode: ["Send code", "发送验证码"],
  codeMailed: [
    "If this account has a confirmed email address, a code is on its way.",
    "如果该账号有已验证的邮箱，验证码已发出。",
  ],
  noCodeHint: ["No code? The people who run this site can give you one.", "没有恢复码？可以向网站管理员索取。"],

  changePassword: ["Change password", "修改密码"],
  changePasswordHint: [
    "You’ll stay logged in here, and be logged out on all other devices.",
    "本设备保持登录，其他设备都将退出登录。",
  ],
  currentPassword: ["Current password", "当前密码"],
  newPassword: ["New password", "新密码"],
  passwordChanged: ["Your password was changed.", "密码已修改。"],

  email: ["Email", "邮箱"],
  emailAddress: ["Email address", "邮箱地址"],
  newEmail: ["New email address", "新邮箱地址"],
  emailPurpose: [
    "With a confirmed address, you can reset your password by email. Other users never see it.",
    "验证邮箱后，可以通过邮件重设密码。其他用户看不到你的邮箱。",
  ],
  emailIs: ["{email} is confirmed.", "{email} 已验证。"],
  emailSent: [
    "We sent a code to {email}. Enter it here, or open the link in the email.",
    "验证码已发送至 {email}。请在此输入，或打开邮件中的链接。",
  ],
  removeEmailHint: ["Leave it empty to remove your address.", "留空则移除邮箱。"],
  emailRemoved: ["Your email address was removed.", "邮箱已移除。"],
  wrongEmail: ["This email address can’t be used. Check it for typos.", "无法使用此邮箱地址，请检查是否有误。"],
  verifyEmail: ["Confirm your email", "验证邮箱"],
  verifyHint: ["Confirm only if this is your account.", "请确认这是你本人的账号。"],
  emailVerified: ["Your email address is confirmed.", "邮箱已验证。"],
  notSet: ["Not set up", "未设置"],
  unconfirmed: ["Not confirmed", "未验证"],

  sessions: ["Devices", "登录设备"],
  sessionsHint: [
    "You’re logged in on these devices. If you don’t recognize one, log it out and change your password.",
    "你已在以下设备登录。如有陌生设备，请将其退出并修改密码。",
  ],
  thisDevice: ["This device", "本设备"],
  device: ["{browser} on {system}", "{system} 上的 {browser}"],
  unknownDevice: ["Unknown device", "未知设备"],
  loggedInAt: ["Logged in {time}", "登录于 {time}"],
  expiresAt: ["Expires {time}", "{time} 到期"],
  sessionRevoked: ["The device was logged out.", "该设备已退出登录。"],

  editProfile: ["Edit profile", "编辑资料"],
  displayName: ["Display name", "昵称"],
  displayNameHint: ["Your user name stays @{name}.", "你的用户名仍是 @{name}。"],
  bio: ["Bio", "简介"],
  bioHint: ["Up to {count} characters", "最多 {count} 个字符"],
  choosePhoto: ["Choose a photo", "选择照片"],
  newPhoto: ["Your new photo", "你的新头像"],
  defaultPhoto: ["Default picture", "默认头像"],
  noPhotoPreview: ["No preview", "无法预览"],

  follow: ["Follow", "关注"],
  requested: ["Requested", "已请求"],
  following: ["Following", "已关注"],
  followed: ["following", "关注"],
  followers: ["follower|followers", "粉丝"],
  followedTitle: ["Following", "关注"],
  followersTitle: ["Followers", "粉丝"],
  likesReceived: ["like|likes", "获赞"],
  message: ["Message", "私信"],
  videos: ["Videos", "作品"],
  liked: ["Liked", "喜欢"],
  noUploads: ["No videos yet", "还没有作品"],
  firstUpload: ["Post your first video", "发布第一个作品"],
  noLiked: ["No liked videos yet", "还没有喜欢的视频"],
  noPeople: ["No people yet", "这里还没有人"],
  followsYou: ["Follows you", "关注了你"],
  shareProfile: ["Share this profile", "分享主页"],
  profileGone: ["This profile doesn’t exist.", "这个用户不存在。"],

  writeComment: ["Add a comment…", "说点什么…"],
  noComments: ["No comments yet", "还没有评论"],
  noCommentsHint: ["Be the first to comment.", "来发表第一条评论吧。"],
  askDelete: ["Delete this comment?", "确定删除这条评论吗？"],
  askDeleteThread: ["Delete this comment and its replies?", "确定删除这条评论及其回复吗？"],
  reply: ["Reply", "回复"],
  writeReply: ["Add a reply…", "写下回复…"],
  replyingTo: ["Replying to {name}", "回复 {name}"],
  showReplies: ["View {count} reply|View {count} replies", "查看 {count} 条回复"],
  moreReplies: ["View {count} more", "再看 {count} 条"],
  creator: ["Creator", "作者"],
  deleted: ["Deleted", "已删除"],
  send: ["Send", "发送"],

  writeMessage: ["Message…", "发消息…"],
  noConversations: ["No conversations yet", "还没有对话"],
  noConversationsHint: [
    "To write to someone, open their profile and choose Message.",
    "打开对方的主页，点“私信”即可开始聊天。",
  ],
  chooseConversation: ["Choose a conversation", "选择一个对话"],
  sayHello: ["Say hello to {name}", "和 {name} 打个招呼吧"],
  you: ["You: {text}", "我：{text}"],
  conversation: ["Conversation with {name}", "和 {name} 的对话"],

  chooseVideo: ["Choose a video", "选择视频"],
  dropVideo: ["or drop it here", "或拖到这里"],
  videoKinds: ["MP4, MOV or WebM", "支持 MP4、MOV、WebM"],
  otherVideo: ["Choose another", "重新选择"],
  title: ["Title", "标题"],
  titleHint: ["What is it about?", "说说你的视频"],
  publish: ["Post", "发布"],
  sending: ["Uploading… {percent}%", "上传中… {percent}%"],
  checking: ["Checking…", "正在检查…"],
  mayAppear: ["The video was sent already, so it may still appear.", "视频已上传完，仍有可能发布。"],
  published: ["Your video is published.", "视频发布成功。"],
  uploaded: ["Your video is uploaded.", "视频已上传。"],
  notPublished: ["Not published", "未发布"],
  processing: ["Processing…", "正在处理…"],
  processingAt: ["Processing… {percent}%", "正在处理… {percent}%"],
  processingHint: ["Others will see it when it’s ready. You can leave this page.", "处理完成后其他人即可看到，你可以先离开此页面。"],
  processingFailed: ["This video couldn’t be processed.", "视频处理失败。"],
  chooseCover: ["Choose a cover", "选择封面"],
  coverFrame: ["Frame for the cover", "封面画面"],
  useAsCover: ["Use this frame", "设为封面"],
  coverChosen: ["The cover will change in a moment.", "封面稍后更新。"],
  watchIt: ["Watch it", "去看看"],
  anotherUpload: ["Post another one", "再发一个"],
  videoTooLarge: ["This video is too large. The limit is {size}.", "视频文件过大，最大 {size}。"],
  noPreview: [
    "This browser can’t preview the file. You can still post it.",
    "此浏览器无法预览，但仍可发布。",
  ],

  appearance: ["Appearance", "外观"],
  light: ["Light", "浅色"],
  dark: ["Dark", "深色"],
  system: ["System", "跟随系统"],
  english: ["English", "English"],
  chinese: ["中文", "中文"],
  language: ["Language", "语言"],
  autoplay: ["Autoplay videos", "自动播放视频"],
  server: ["Server", "服务器"],
  serverHint: [
    "If it fails, the app switches to another one.",
    "如果它出现故障，应用会自动切换到另一台。",
  ],

  tryAgainAt: ["{text} You can try again from {time}.", "{text}请在{time} 之后重试。"],
  error0: ["No connection. Check your network and try again.", "网络连接失败，请检查网络后重试。"],
  error1004: ["This text is empty, too long, or has a character that isn’t allowed.", "内容为空、过长或含有不允许的字符。"],
  error1010: ["This text contains a word that isn’t allowed here.", "内容含有不允许使用的词语。"],
  error2002: ["Please log in again.", "请重新登录。"],
  error2003: ["Wrong user name or password.", "用户名或密码错误。"],
  error2004: ["This name is taken. Choose another one.", "用户名已被占用，请换一个。"],
  error2009: [
    "This code is wrong, used or expired. Check the user name, too.",
    "此码有误、已使用或已过期，也请检查用户名。",
  ],
  error2010: [
    "Too many codes were requested. Use the latest one, or try again later.",
    "验证码请求次数过多，请使用最新的验证码或稍后再试。",
  ],
  error2012: ["This isn’t your current password.", "当前密码不正确。"],
  error2013: ["This site doesn’t send email.", "本站未启用邮件功能。"],
  error3001: ["This user doesn’t exist.", "该用户不存在。"],
  error3002: ["This video isn’t available.", "该视频已不存在。"],
  error3003: ["This comment was deleted.", "该评论已不存在。"],
  error3004: ["Only its author can delete this.", "只有作者可以删除。"],
  error3006: ["You can’t send a message to yourself.", "不能给自己发消息。"],
  error3007: ["You can write to each other once you both follow.", "互相关注后才能发消息。"],
  error3008: [
    "This file isn’t a video that can be played. Use MP4, MOV or WebM.",
    "无法识别该视频，请使用 MP4、MOV 或 WebM 格式。",
  ],
  error3009: ["That took too long. Please post it again.", "上传时间过长，请重新发布。"],
  error3012: ["This thread is full. Post a new comment instead.", "回复数已达上限，请发表新评论。"],
  error3013: ["This picture can’t be read. Choose a JPEG or PNG.", "无法识别该图片，请选择 JPEG 或 PNG 格式。"],
  error3014: ["This video is too long for this site. Shorten it and try again.", "视频时长超过限制，请剪短后重试。"],
  error4003: ["This file is too large for this server.", "文件过大。"],
  error4004: ["That was a bit fast. Wait a moment and try again.", "操作太频繁，请稍后再试。"],
  error4005: ["The connection is too slow for this file.", "网络太慢，上传失败。"],
  error5001: ["The server can’t do this right now. Try again in a moment.", "服务暂时不可用，请稍后再试。"],
  error5004: ["Very busy right now. Try again in a moment.", "服务器繁忙，请稍后再试。"],
  error5005: ["Videos can’t be stored right now. Try again later.", "暂时无法存储视频，请稍后再试。"],
  error5006: ["This site is out of storage space. Try again once its admin has freed some.", "本站存储空间不足，请在管理员清理空间后重试。"],
  error5007: ["Something went wrong on the server. Try again.", "服务器出错了，请重试。"],
  error5009: [
    "The email couldn’t be sent. Check the address, or try again later.",
    "邮件发送失败，请检查地址或稍后再试。",
  ],
};
