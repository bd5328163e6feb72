// The table of incidents.

import {fetchIncidents, messageOf} from "./api.js";
import {element, fill, prose, table} from "./dom.js";
import {counted, duration, whole} from "./format.js";

/** @import {Incident} from "./api.js" */

/** The call pauses the node's workers, so it is made less often than the page polls. */
const REFRESH_MS = 5000;
const SHOWN = 20;

let dueAtMs = 0;

/** @param {Incident} incident */
function row(incident) {
    const start = new Date(incident.start_ms).toISOString().slice(0, 19).replace("T", " ");
    const length = incident.length_ms > 0 ? duration(incident.length_ms) : "–";
    return [start, incident.ongoing ? element("span", "warn", `${length}, ongoing`) : length,
        incident.count > 1 ? `${incident.cause} (${whole(incident.count)} older ones in all)` : incident.cause,
        element("span", incident.class === "brief" ? "warn" : "bad", incident.class), incident.region,
        incident.node ?? "–"];
}

/** @param {Incident[]} incidents */
function render(incidents) {
    if (incidents.length === 0) {
        fill("incidents", prose("soft", "No crash, failover or loss has been recorded."));
        return;
    }
    const left = incidents.length - SHOWN;
    const more = left > 0 ? ` Left out: ${counted(left, "older row")}; \`headroom incidents\` lists all.` : "";
    fill("incidents",
        table([["Start (UTC)"], ["Length"], ["Cause"], ["Class"], ["Region"], ["Node"]],
            incidents.slice(0, SHOWN).map(row)),
        prose("hint", "After a `brief` incident, a customer's usage is off by at most what they sent during it, plus " +
            `units preallocated or lent. After a \`loss\` it may be off by any amount.${more}`));
}

export function refreshIncidents() {
    if (performance.now() >= dueAtMs) {
        dueAtMs = performance.now() + REFRESH_MS;
        fetchIncidents().then(render, (error) => fill("incidents", element("p", "bad", messageOf(error))));
    }
}
