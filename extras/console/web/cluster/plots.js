// Small line plots of the sampled metrics.
import { duration, number, size } from "../text/units.js";
import { div, h, note } from "../ui/dom.js";
import { points } from "./metrics.js";

/** @param {string} tag @param {Record<string, string>} attributes */
function svg(tag, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return element;
}

/** @param {string} title @param {keyof import("./metrics.js").Point} figure @param {(value: number) => string} format */
function plot(title, figure, format) {
  const last = points[points.length - 1];
  const spanMs = Math.max(10_000, last.time - points[0].time);
  const peak = Math.max(...points.map((point) => point[figure] || 0));
  const steps = points.map((point, at) => {
    if (Number.isNaN(point[figure])) return "";
    const joined = at > 0 && !Number.isNaN(points[at - 1][figure]) && !Number.isNaN(point.requests);
    return `${joined ? "L" : "M"}${100 - (100 * (last.time - point.time)) / spanMs} ${100 - (90 * point[figure]) / (peak || 1)}h0`;
  });
  const picture = svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" });
  picture.append(svg("path", { d: steps.join("") }));
  const caption = h("small", {}, `peak ${format(peak)} in ${duration(Math.round(spanMs / 1000))}`);
  return div(
    "card plot",
    note(title),
    h("b", {}, Number.isNaN(last[figure]) ? "–" : format(last[figure])),
    picture,
    caption,
  );
}

export function plots() {
  const rate = (value = 0) => `${number(value)}/s`;
  const ms = (value = 0) => `${number(value)} ms`;
  return div(
    "plots",
    plot("Requests", "requests", rate),
    plot("Request latency, p99", "latency", ms),
    plot("WAL fsync, p99", "fsync", ms),
    plot("Watch events", "events", rate),
    plot("Memory", "memory", size),
  );
}
