// For the pages of the first load, which need the translations only when something is wrong.

import { lazy } from "@/ui";

export const ReasonText = lazy(async () => (await import("./ReasonText")).ReasonText);
export const FindingText = lazy(async () => (await import("./FindingText")).FindingText);
