// The page works without scripts. These modules keep it up to date and save page loads.

import "./actions.js";
import "./controls.js";
import "./map.js";
import { connect } from "./live.js";

connect("[data-live], [aria-busy]");
