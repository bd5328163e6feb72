// Builds elements. Strings only ever become text nodes or attribute values, never markup.

/** @typedef {Node | string} Child */

/**
 * @param {keyof HTMLElementTagNameMap} tag
 * @param {string} className
 * @param {Child[]} children
 */
export function element(tag, className, ...children) {
    const made = document.createElement(tag);
    if (className !== "") {
        made.className = className;
    }
    made.append(...children);
    return made;
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string | number>} attributes
 * @param {Child[]} children
 */
export function svgElement(tag, attributes, ...children) {
    const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) {
        made.setAttribute(name, String(value));
    }
    made.append(...children);
    return made;
}

/** @param {string} id */
export function byId(id) {
    const found = document.getElementById(id);
    if (found === null) {
        throw new Error(`the page has no #${id}`);
    }
    return found;
}

/** @param {string} id */
export function inputById(id) {
    return /** @type {HTMLInputElement} */ (byId(id));
}

/**
 * Replaces an element's content, unless the user has selected text within it in order to copy it, or is pressing one
 * of its buttons.
 * @param {string} id
 * @param {Child[]} children
 */
export function fill(id, ...children) {
    const parent = byId(id);
    const selection = getSelection();
    const isSelected = selection !== null && !selection.isCollapsed && parent.contains(selection.anchorNode);
    if (isSelected || parent.querySelector("button:active") !== null) {
        return;
    }
    const focused = parent.querySelector("button:focus")?.textContent;
    parent.replaceChildren(...children);
    [...parent.querySelectorAll("button")].find((one) => one.textContent === focused)?.focus({preventScroll: true});
}

/**
 * @param {string} className
 * @param {string} text
 * @param {() => void} onclick
 */
export function button(className, text, onclick) {
    return Object.assign(element("button", className, text), {type: "button", onclick});
}

/**
 * A paragraph of the page's own words, in which `this` is code.
 * @param {string} className
 * @param {string} text
 */
export function prose(className, text) {
    return element("p", className, ...text.split("`").map((part, i) => i % 2 ? element("code", "", part) : part));
}

/**
 * @param {[heading: string, className?: string][]} columns
 * @param {Child[][]} rows
 */
export function table(columns, rows) {
    const head = columns.map(([heading, className]) => element("th", className ?? "", heading));
    const body = rows.map((row) => element("tr", "", ...columns.map(([heading, className], i) => {
        const cell = element("td", className ?? "", row[i]);
        cell.dataset.heading = heading; // shown in the cell where the screen is narrow
        return cell;
    })));
    return element("table", "", element("thead", "", element("tr", "", ...head)), element("tbody", "", ...body));
}

/**
 * A small bar with a text beside it.
 * @param {number} part 0 to 1
 * @param {string} series the bar's class
 * @param {string} text
 */
export function meter(part, series, text) {
    const bar = element("i", series);
    bar.style.width = `${100 * Math.min(Math.max(part, 0), 1)}%`;
    return element("span", "", element("span", "meter", bar), text);
}
