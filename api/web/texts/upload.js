// The texts about the progress of an upload.
import { addTexts } from "../lib/texts.js";

addTexts({
  "upload.ready": ["Ready to post", "已上传，可以发布"],
  "upload.paused": ["Paused at {percent}%", "已暂停，进度 {percent}%"],
  "upload.waiting": ["Waiting for a connection…", "等待网络连接…"],
  "upload.waitingHint": ["It will continue automatically.", "联网后将自动继续。"],
  "upload.part": ["{sent} of {size}", "{sent} / {size}"],
  "upload.willPost": ["Your video will be posted when the upload ends. Keep this app open.", "上传完成后将自动发布，请不要关闭应用。"],
  "upload.posting": ["Posting…", "正在发布…"],
  "upload.remove": ["Remove this video", "移除此视频"],
  "upload.continue": ["Continue your upload", "继续上传"],
  "upload.continueHint": ["Choose {name} again to continue where it stopped.", "重新选择 {name}，即可从中断处继续。"],
  "upload.failed": ["Your video wasn’t posted. Open Upload to see why.", "视频未能发布，请打开“上传”查看原因。"],
  "upload.discard": ["Discard this upload", "放弃此次上传"],
  "upload.unreadable": ["This video can’t be read any more. Choose it again to continue.", "无法读取该视频，请重新选择以继续。"],
  error3093: ["This upload has expired. Post it again.", "上传已过期，请重新发布。"],
});
