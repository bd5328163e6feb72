// Area charts and heatmaps, as SVG in which one unit of width is one slot.

import {byId, element, svgElement} from "./dom.js";
import {clock, compact, percent} from "./format.js";

/** @import {Series, Timeline, Traffic} from "./timeline.js" */

const HEIGHT = 100;
const HEATMAP_COLUMNS_MAX = 60;

export function hideTooltip() {
    byId("tooltip").hidden = true;
}

/**
 * @param {PointerEvent} event
 * @param {string} text
 */
function showTooltip(event, text) {
    const tooltip = byId("tooltip");
    tooltip.textContent = text;
    tooltip.hidden = false;
    tooltip.style.left = `${Math.min(event.clientX + 12, innerWidth - tooltip.offsetWidth - 20)}px`;
    tooltip.style.top = `${event.clientY - tooltip.offsetHeight - 12}px`;
}

/**
 * A drawing that tells the rates under the pointer.
 * @param {Timeline} timeline
 * @param {Traffic} traffic
 * @param {number} step slots in a column
 * @param {SVGElement[]} shapes
 */
function drawing(timeline, traffic, step, shapes) {
    const label = `${percent(traffic.denied.total, traffic.total)} of ${compact(traffic.total)} requests denied`;
    const attributes = {viewBox: `0 0 ${timeline.slots} ${HEIGHT}`, preserveAspectRatio: "none", role: "img"};
    const svg = svgElement("svg", {...attributes, "aria-label": label}, ...shapes);
    svg.addEventListener("pointermove", (event) => {
        const box = svg.getBoundingClientRect();
        const part = Math.min(Math.max((event.clientX - box.left) / box.width, 0), 0.999);
        const slot = Math.floor(part * timeline.slots / step) * step;
        const rate = (/** @type {Series} */ series) => `${compact(series.rate(slot, slot + step))}/s`;
        const lines = [clock(timeline.epochMs(slot))];
        lines.push(`${rate(traffic.admitted)} admitted`, `${rate(traffic.denied)} denied`);
        if (traffic.wouldDeny.total > 0) {
            lines.push(`${rate(traffic.wouldDeny)} would be denied`);
        }
        showTooltip(event, lines.join("\n"));
        event.stopPropagation(); // anywhere else, a move hides it
    });
    return svg;
}

/**
 * @param {Timeline} timeline
 * @param {number} count of labels
 */
function timeAxis(timeline, count) {
    const times = Array.from({length: count}, (_, i) => timeline.epochMs(i * timeline.slots / (count - 1)));
    return element("div", "axis x", ...times.map((time) => element("span", "", clock(time))));
}

/**
 * A round number at or above the value, whose half is round too.
 * @param {number} value
 */
function roundUp(value) {
    const unit = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
    return unit * ([1, 1.2, 1.6, 2, 3, 4, 5, 6, 8].find((step) => step * unit >= value) ?? 10);
}

/**
 * The band between two step curves, whose values are 0 to 1.
 * @param {string} className
 * @param {number[]} lower
 * @param {number[]} upper
 */
function band(className, lower, upper) {
    const y = (/** @type {number} */ value) => (HEIGHT * (1 - value)).toFixed(2);
    const out = upper.map((value, slot) => `V${y(value)}H${slot + 1}`);
    const back = lower.map((value, slot) => `V${y(value)}H${slot}`).reverse();
    return svgElement("path", {class: className, d: `M0 ${y(lower[0])}${out.join("")}${back.join("")}Z`});
}

/**
 * Admitted, would-be-denied and denied requests per second, stacked.
 * @param {Timeline} timeline
 * @param {Traffic} traffic
 * @param {number} timeLabels
 */
export function areaChart(timeline, traffic, timeLabels) {
    const zero = Array.from({length: timeline.slots}, () => 0);
    const stack = [zero];
    for (const series of [traffic.admitted, traffic.wouldDeny, traffic.denied]) {
        stack.push(stack[stack.length - 1].map((below, slot) => below + series.rate(slot)));
    }
    const top = roundUp(Math.max(...stack[3]));
    const levels = stack.map((level) => level.map((value) => value / top));
    const rules = [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${timeline.slots}`);
    const shapes = [
        band("gap", zero, zero.map((_, slot) => Number(timeline.isIncomplete(slot)))),
        svgElement("path", {class: "rule", d: rules.join("")}),
        ...["admitted", "would-deny", "denied"].map((className, i) => band(className, levels[i], levels[i + 1])),
    ];
    const scale = element("div", "axis y", ...[top, top / 2, 0].map((value) => element("span", "", compact(value))));
    return element("div", "chart", scale, drawing(timeline, traffic, 1, shapes), timeAxis(timeline, timeLabels));
}

/**
 * One cell of a heatmap: stronger with more requests, and red as far up as they were denied.
 * @param {Traffic} traffic
 * @param {number} slot
 * @param {number} step
 * @param {number} peak the highest rate of all cells
 */
function heatCell(traffic, slot, step, peak) {
    const denied = traffic.denied.rate(slot, slot + step);
    const all = denied + traffic.admitted.rate(slot, slot + step);
    const place = {x: slot, width: 0.9 * step};
    if (all === 0) {
        return [svgElement("rect", {...place, class: "empty", height: HEIGHT})];
    }
    const opacity = 0.15 + 0.85 * Math.sqrt(all / peak);
    const height = HEIGHT * (1 - denied / all);
    return [
        svgElement("rect", {...place, opacity, class: "admitted", height}),
        svgElement("rect", {...place, opacity, class: "denied", y: height, height: HEIGHT - height}),
    ];
}

/**
 * @param {Timeline} timeline
 * @param {{label: HTMLElement, traffic: Traffic}[]} rows
 */
export function heatmap(timeline, rows) {
    const step = Math.ceil(timeline.slots / HEATMAP_COLUMNS_MAX);
    const columns = Array.from({length: timeline.slots / step}, (_, column) => column * step);
    const peak = Math.max(...rows.flatMap(({traffic}) =>
        columns.map((slot) => traffic.admitted.rate(slot, slot + step) + traffic.denied.rate(slot, slot + step))));
    const head = [element("span", ""), timeAxis(timeline, 3), element("span", "n soft", "total"),
        element("span", "n soft", "denied")];
    return element("div", "heatmap", element("div", "", ...head), ...rows.map(({label, traffic}) => element(
        "div", "row",
        label,
        drawing(timeline, traffic, step, columns.flatMap((slot) => heatCell(traffic, slot, step, peak))),
        element("span", "n", compact(Math.round(traffic.total))),
        element("span", traffic.denied.total > 0 ? "n bad" : "n soft", percent(traffic.denied.total, traffic.total)),
    )));
}
