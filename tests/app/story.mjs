// Runs one story in a browser against a new cluster. Stories do not depend on each other.
//
//   YIN_APP_STORY=NAME YIN_APP_MAILDIR=DIR YIN_APP_PROGRAM=YIN YIN_APP_DATA=DATA \
//     node story.mjs BROWSER OUT URL=PID [URL=PID URL=PID]
//
// BROWSER is the path of Chromium or Firefox, or "webkit". OUT gets the screenshots. With YIN_APP_TRACE=1, a failure in
// Chromium also leaves traces.
// The nodes' mail arrives in DIR. YIN is the server's program, and DATA the data directory of the first node.
// A story that needs a push service starts it at YIN_APP_PUSH_ORIGIN, which the nodes must trust.
// `tests/tests/blackbox/social/app.rs` starts this.
import { abuseStory } from "./abuse.mjs";
import { accountStory, upgradeStory } from "./accounts.mjs";
import { appealsStory } from "./appeals.mjs";
import { captionsStory } from "./captions.mjs";
import { chatStory } from "./chat.mjs";
import { communityStory } from "./community.mjs";
import { conversationsStory } from "./conversations.mjs";
import { creatorsStory } from "./creators.mjs";
import { discoveryStory } from "./discovery.mjs";
import { FAKE_CAMERAS, draftsStory } from "./drafts.mjs";
import { federationStory } from "./federation.mjs";
import { formsStory } from "./forms.mjs";
import { groupsStory } from "./groups.mjs";
import { homeStory } from "./home.mjs";
import { importsStory } from "./imports.mjs";
import { inboxStory } from "./inbox.mjs";
import { liveStory } from "./live.mjs";
import { meetingStory } from "./meeting.mjs";
import { membersStory } from "./members.mjs";
import { outageStory } from "./outage.mjs";
import { openBrowser, traceFailures } from "./people.mjs";
import { playbackStory } from "./playback.mjs";
import { consentStory, processingStory } from "./processing.mjs";
import { readingStory } from "./reading.mjs";
import { relationsStory } from "./relations.mjs";
import { reloadStory } from "./reload.mjs";
import { remixesStory } from "./remixes.mjs";
import { addSample } from "./sample.mjs";
import { composeReadmeImages, screensStory } from "./screens.mjs";
import { staffStory } from "./staff.mjs";
import { failingCodeStory, leavingStory } from "./state.mjs";
import { statementsStory } from "./statements.mjs";
import { tabsStory } from "./tabs.mjs";
import { tapsStory } from "./taps.mjs";
import { viewersStory } from "./viewers.mjs";
import { watchingStory } from "./watching.mjs";

const STORIES = {
  abuse: [abuseStory],
  accounts: [accountStory, staffStory],
  captions: [captionsStory],
  chat: [chatStory],
  community: [communityStory],
  consent: [consentStory],
  conversations: [conversationsStory, readingStory],
  creators: [creatorsStory],
  discovery: [discoveryStory],
  drafts: [draftsStory],
  federation: [federationStory],
  home: [homeStory],
  imports: [importsStory],
  inbox: [inboxStory, groupsStory],
  live: [liveStory, relationsStory, appealsStory],
  meeting: [meetingStory],
  members: [membersStory],
  messages: [conversationsStory],
  outage: [outageStory],
  playback: [playbackStory],
  processing: [processingStory],
  readme: [discoveryStory, screensStory, liveStory, composeReadmeImages],
  reload: [reloadStory],
  remixes: [remixesStory],
  screens: [screensStory],
  sessions: [tabsStory, leavingStory],
  state: [leavingStory, failingCodeStory],
  taps: [statementsStory, tapsStory],
  upgrade: [upgradeStory],
  viewers: [viewersStory, formsStory],
  watching: [watchingStory],
};

const [program, out, ...given] = process.argv.slice(2);
const [home, second, third] = given.map((text) => {
  const [url, pid] = text.split("=");
  return { url, pid: Number(pid) };
});

traceFailures(out);
const [sample, browser] = await Promise.all([addSample((third ?? home).url), openBrowser(program, ...FAKE_CAMERAS)]);
for (const part of STORIES[process.env.YIN_APP_STORY])
  await part({ program, browser, home, second, third, out, sample, step });
await browser.close();

async function step(name, run) {
  const began = Date.now();
  console.log(name);
  await run();
  console.log(`  ok (${((Date.now() - began) / 1000).toFixed(1)} s)`);
}
