// Polls the node, asks for a token if it wants one, and renders the page.

import {fetchActivity, hasToken, HttpError, setToken} from "./api.js";
import {hideTooltip} from "./charts.js";
import {renderCluster, renderHealth, RUNBOOKS} from "./cluster.js";
import {closeCustomer, startCustomerPage} from "./customer.js";
import {byId, fill, inputById} from "./dom.js";
import {startExplainBox} from "./explain.js";
import {clock} from "./format.js";
import {refreshIncidents} from "./incidents.js";
import {History, SLOT_MS, Timeline} from "./timeline.js";
import {renderTraffic} from "./traffic.js";

/** @import {Activity} from "./api.js" */

/** While the node fetches the history of others. */
const LOADING_POLL_MS = 250;

const history = new History();
const ranges = [...byId("range").querySelectorAll("input")];
let isRangeChosen = false;

/** @type {{activity: Activity, atEpochMs: number} | undefined} */
let latest;

/** Ends the current pause between polls. */
let wake = () => {};

/**
 * Until the user chooses, the shortest range that holds most of the history.
 * @param {Activity} activity
 */
function rangeMs(activity) {
    const lengthS = history.lengthMs(activity) / 1000;
    const range = ranges.find((one) => isRangeChosen ? one.checked : Number(one.value) >= 0.6 * lengthS)
        ?? ranges[ranges.length - 1];
    range.checked = true;
    return 1000 * Number(range.value);
}

/** @param {Activity} activity */
function render(activity) {
    const timeline = new Timeline(history, activity, rangeMs(activity));
    byId("login").hidden = true;
    byId("content").hidden = false;
    byId("sign-out").hidden = !hasToken();
    byId("content").classList.remove("stale");
    renderCluster(activity, timeline);
    renderTraffic(activity, timeline);
}

/** @param {string} problem */
function askForToken(problem) {
    setToken("");
    closeCustomer();
    renderHealth("Signed out", "soft", []);
    fill("login-error", problem);
    byId("content").hidden = true;
    byId("login").hidden = false;
    inputById("token").focus();
}

/**
 * Returns how long to pause before the next poll.
 * @param {unknown} error
 */
function showFailure(error) {
    if (error instanceof HttpError && error.status === 401) {
        askForToken(hasToken() ? "That token is not valid." : "");
        return Infinity;
    }
    if (error instanceof HttpError && error.status === 403) {
        askForToken("That token does not have the role read or admin.");
        return Infinity;
    }
    const since = latest === undefined ? "" : ` The figures are from ${clock(latest.atEpochMs)}.`;
    const cause = error instanceof HttpError ? ` (${error.message})` : "";
    const text = `The node that serves this page does not answer${cause}.${since} Retrying.`;
    renderHealth("Not connected", "bad", [{text, runbook: RUNBOOKS.down}]);
    byId("content").classList.add("stale");
    return SLOT_MS;
}

/** Returns how long to pause before the next poll. */
async function poll() {
    let activity;
    try {
        activity = await fetchActivity(history.cursor);
    } catch (error) {
        return showFailure(error);
    }
    if (!history.take(activity)) {
        return LOADING_POLL_MS;
    }
    if (activity.pending > 0) {
        return 0;
    }
    latest = {activity, atEpochMs: Date.now()};
    render(activity);
    refreshIncidents();
    return activity.members.some((member) => member.coverage === "loading") ? LOADING_POLL_MS : SLOT_MS;
}

/** @param {number} ms may be Infinity */
function pause(ms) {
    return new Promise((resolve) => {
        wake = () => resolve(undefined);
        if (Number.isFinite(ms)) {
            setTimeout(resolve, ms);
        }
    });
}

function rerender() {
    if (latest !== undefined && !byId("content").classList.contains("stale")) {
        render(latest.activity);
    }
}

/** @param {Event} event */
function signIn(event) {
    event.preventDefault();
    const token = inputById("token").value.trim().replace(/^Bearer\s+/i, "");
    inputById("token").value = "";
    if (/^[ -~]+$/.test(token)) {
        setToken(token);
        wake();
    } else {
        askForToken("That token is not valid."); // no header can carry it
    }
}

byId("login").addEventListener("submit", signIn);
byId("sign-out").addEventListener("click", () => {
    setToken("");
    location.reload();
});
byId("filter").addEventListener("input", rerender);
byId("range").addEventListener("change", () => {
    isRangeChosen = true;
    rerender();
});
addEventListener("pointermove", hideTooltip);
addEventListener("scroll", hideTooltip);
document.addEventListener("visibilitychange", () => wake());
startExplainBox();
startCustomerPage(() => latest?.activity);

// A hidden tab asks for nothing, and catches up when it is shown.
for (;;) {
    await pause(document.hidden ? Infinity : await poll());
}
