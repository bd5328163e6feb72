// The changes that an admin can make for one customer. Each asks first, and then says what it did.

import {call, HttpError, messageOf} from "./api.js";
import {byId, element} from "./dom.js";
import {duration, pairs, whole} from "./format.js";

/** @import {Override} from "./api.js" */

/**
 * @typedef {object} Action
 * @property {string} verb on the button that confirms
 * @property {string} question
 * @property {HTMLElement[]} fields
 * @property {() => Promise<string>} run returns what it did
 */

/**
 * @param {string} label
 * @param {string} name
 * @param {Partial<Pick<HTMLInputElement, "value" | "placeholder" | "required" | "maxLength">>} properties
 */
function field(label, name, properties) {
    const input = Object.assign(document.createElement("input"), {name, spellcheck: false}, properties);
    return {input, label: element("label", "wide", label, input)};
}

/**
 * As the node takes it, rounded up.
 * @param {number} ms
 */
function ttlText(ms) {
    return ms > 86400000 ? `${Math.ceil(ms / 3600000)}h` : `${Math.ceil(ms / 60000)}m`;
}

/**
 * The parameters whose fields are filled in.
 * @param {HTMLInputElement[]} inputs
 */
function given(...inputs) {
    return Object.fromEntries(inputs.map(({name, value}) => [name, value.trim()]).filter(([, value]) => value !== ""));
}

/**
 * @param {string} limit
 * @param {Record<string, string>} attributes
 * @param {Record<string, string>} key those of them that select the counter
 * @param {Override | undefined} old
 * @returns {Action}
 */
export function setOverride(limit, attributes, key, old) {
    const amount = field("Amount", "amount", {value: String(old?.amount ?? ""), placeholder: "20k", required: true});
    const left = old?.ttl_ms ? ttlText(old.ttl_ms) : "";
    const ttl = field("Expires after", "ttl", {value: left, placeholder: "7d; empty: never"});
    const note = field("Note", "note", {value: old?.note ?? "", maxLength: 64});
    return {
        verb: "Set override",
        question: `Give ${pairs(key)} its own amount of ${limit}, in all regions?`,
        fields: [amount.label, ttl.label, note.label],
        async run() {
            const set = await call("overrides.set", {limit, attributes, ...given(amount.input, ttl.input, note.input)});
            const end = set.ttl_ms === null ? "until it is deleted" : `for ${duration(set.ttl_ms)}`;
            return `Set ${limit} to ${whole(set.amount)} for ${pairs(key)}, ${end}.`;
        },
    };
}

/**
 * @param {string} limit
 * @param {Record<string, string>} attributes
 * @param {Record<string, string>} key
 * @returns {Action}
 */
export function deleteOverride(limit, attributes, key) {
    return {
        verb: "Delete override",
        question: `Delete the override of ${limit} for ${pairs(key)}, in all regions? The limits file then applies.`,
        fields: [],
        async run() {
            const {deleted} = await call("overrides.delete", {limit, attributes});
            return deleted ? `Deleted the override of ${limit} for ${pairs(key)}.` : "The override was already gone.";
        },
    };
}

/**
 * @param {string} limit
 * @param {Record<string, string>} attributes
 * @param {Record<string, string>} key
 * @param {{where: string, isBilled: boolean}} effect
 * @returns {Action}
 */
export function resetLimit(limit, attributes, key, {where, isBilled}) {
    const warning = element("p", "wide bad", `${limit} has keep_previous, so the cleared usage will be missing from ` +
        "the bill. To let the customer in and still bill them, use Override (headroom override set).");
    return {
        verb: "Reset",
        question: `Reset ${limit} for ${pairs(key)}, in ${where}? Its usage and penalties are cleared for good.`,
        fields: isBilled ? [warning] : [],
        async run() {
            const {reset} = await call("reset", {attributes, limits: [limit]});
            return reset ? `Reset ${limit} for ${pairs(key)}, in ${where}.` : `${limit} had nothing to reset.`;
        },
    };
}

/**
 * @param {string} name the list's
 * @param {string} value
 * @returns {Action}
 */
export function addToList(name, value) {
    const ttl = field("Expires after", "ttl", {placeholder: "1h; empty: never"});
    return {
        verb: "Put on list",
        question: `Put ${value} on the list ${name}, in all regions?`,
        fields: [ttl.label],
        async run() {
            const params = given(ttl.input);
            await call("lists.add", {name, values: [value], ...params});
            return `Put ${value} on the list ${name}${params.ttl ? ` for ${params.ttl}` : ""}.`;
        },
    };
}

/**
 * @param {string} name the list's
 * @param {string} value
 * @returns {Action}
 */
export function removeFromList(name, value) {
    const ttl = field("Expires after", "ttl", {placeholder: "1h; empty: never"});
    return {
        verb: "Take off list",
        question: `Take ${value} off the list ${name}, in all regions? This overrules the limits file too.`,
        fields: [ttl.label],
        async run() {
            const params = given(ttl.input);
            await call("lists.remove", {name, values: [value], ...params});
            return `Took ${value} off the list ${name}${params.ttl ? ` for ${params.ttl}` : ""}.`;
        },
    };
}

/**
 * Opens the dialog. It stays open while the call is under way, and if that fails.
 * @param {Action} action
 * @param {(outcome: string) => void} onDone
 */
export function confirmAction(action, onDone) {
    const dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));
    const controls = /** @type {HTMLFieldSetElement} */ (byId("dialog-controls"));
    byId("question").textContent = action.question;
    byId("dialog-fields").replaceChildren(...action.fields);
    byId("dialog-error").textContent = "";
    byId("confirm").textContent = action.verb;
    byId("cancel").onclick = () => dialog.close();
    dialog.oncancel = (event) => controls.disabled && event.preventDefault();
    byId("dialog-form").onsubmit = async (event) => {
        event.preventDefault();
        controls.disabled = true;
        try {
            onDone(await action.run());
            dialog.close();
        } catch (error) {
            const isRefused = error instanceof HttpError && error.status < 500;
            const outcome = isRefused ? "Nothing was changed" : "It is not known whether this took effect";
            byId("dialog-error").textContent = `${outcome}: ${messageOf(error)}.`;
        } finally {
            controls.disabled = false;
        }
    };
    dialog.showModal();
}
