// The part of this area that is not in the first load.

import "./keys.css";

export { ComparePage } from "./compare/ComparePage";
export { PairPage } from "./compare/PairPage";
export { DraftKeys, StoredKeys } from "./KeyTable";
export { ReplacePage } from "./ReplacePage";
export { SearchPage } from "./SearchPage";
