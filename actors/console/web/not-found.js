/* The page for an unknown address. */

import { initPage } from "./page.js";

initPage();
