// The label on the cover of an AI-generated video.
import { html } from "./html.js";
import { t } from "../lib/texts.js";

/**
 * Renders nothing for other videos. The parent must be positioned.
 * @param {Props} props
 */
export function AiLabel({ video }) {
  return video.labels.includes("ai_generated") && html`<mark class="ai-label">${t("badge.ai_generated")}</mark>`;
}
