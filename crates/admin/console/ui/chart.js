// A chart over time, as bars or as a line. uPlot draws it on a canvas.

import { useEffect, useRef, useState } from "preact/hooks";
import { compact, time } from "../lib/format.js";
import { html } from "../lib/html.js";
import { THEME_CHANGED } from "../lib/theme.js";

/** @import Plot from "uplot" */

/**
 * @typedef {object} ChartProps
 * @property {string} label Describes the chart to a screen reader.
 * @property {[number, number | null][]} points Times in milliseconds, ascending, with their values.
 * @property {(value: number) => string} describe The text of a value under the pointer.
 * @property {(value: number) => string} [tick] The text of a value on the axis.
 * @property {number[]} [steps] The distances that the values on the axis may have.
 * @property {number} [barMs] Draws bars of this width, each beginning at its time.
 * @property {(fromMs: number, toMs: number) => void} [onSelect] Is called after a drag, or a click on a bar.
 * @property {number} [height]
 */

/** The script of uPlot defines this name. */
const uPlot = /** @type {{ uPlot: typeof Plot }} */ (/** @type {unknown} */ (globalThis)).uPlot;

const LINE_SPAN_MIN_MS = 60_000;
const WHOLE_STEPS = Array.from({ length: 18 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
const [SECOND, MINUTE, DAY] = [1000, 60_000, 86_400_000];

/** @param {ChartProps} props */
export function Chart(props) {
  const { label, points, barMs = 0, height = 132 } = props;
  const holder = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {Plot | null} */ (null));
  const latest = useRef(props);
  latest.current = props;
  const [hover, setHover] = useState(/** @type {{ index: number, left: number } | null} */ (null));
  /** @type {Plot.AlignedData} */
  const data = [points.map(([timeMs]) => timeMs + barMs / 2), points.map(([, value]) => value)];

  useEffect(() => {
    const element = /** @type {HTMLDivElement} */ (holder.current);
    const chart = new uPlot({ ...options(element, latest, setHover), width: element.clientWidth, height }, data, element);
    plot.current = chart;
    const observer = new ResizeObserver(() => requestAnimationFrame(() => chart.setSize({ width: element.clientWidth, height })));
    observer.observe(element);
    const redraw = () => chart.redraw();
    addEventListener(THEME_CHANGED, redraw);
    return () => {
      removeEventListener(THEME_CHANGED, redraw);
      observer.disconnect();
      chart.destroy();
    };
  }, [barMs]);
  useEffect(() => plot.current?.setData(data), [points]);

  const [timeMs, value] = (hover && points[hover.index]) ?? [];
  return html`<div class=${props.onSelect ? "chart selectable" : "chart"} role="img" aria-label=${label}>
    <div ref=${holder} style=${{ height: `${height}px` }} />
    ${
      hover &&
      typeof value === "number" &&
      html`<div class="chart-tip" style=${{ left: `clamp(90px, ${hover.left}px, 100% - 90px)` }}>
        <strong>${props.describe(value)}</strong>${time(timeMs).slice(0, barMs && barMs < SECOND ? 23 : 19)}
      </div>`
    }
  </div>`;
}

/**
 * @param {HTMLElement} element
 * @param {{ current: ChartProps }} props
 * @param {(hover: { index: number, left: number } | null) => void} onHover
 * @returns {Omit<Plot.Options, "width" | "height">}
 */
function options(element, props, onHover) {
  const { barMs = 0, onSelect, tick = compact, steps = WHOLE_STEPS } = props.current;
  // A canvas needs resolved colours, so the style sheet puts them into properties that this element does not use.
  const style = getComputedStyle(element);
  const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const ink = () => style.outlineColor;
  /** @type {Plot.Series} */
  const series = barMs
    ? { fill: ink, width: 0, paths: uPlot.paths.bars?.({ size: [0.84, 48], radius: 0.12 }), points: { show: false } }
    : { stroke: ink, fill: () => style.textDecorationColor, width: 2, points: { show: (chart) => chart.data[0].length < 3, fill: ink } };
  const select = (/** @type {Plot} */ chart, /** @type {number} */ left, /** @type {number} */ right) => {
    const origin = props.current.points[0][0];
    const edge = (/** @type {number} */ x) => origin + Math.floor((chart.posToVal(x, "x") - origin) / barMs) * barMs;
    props.current.onSelect?.(edge(left), edge(right) + barMs);
  };
  return {
    ms: 1,
    legend: { show: false },
    padding: [10, 16, 0, 0],
    cursor: { y: false, points: { show: false }, drag: { x: Boolean(onSelect), setScale: false } },
    scales: {
      x: {
        range: (chart) => {
          const [first = 0, last = 0] = [chart.data[0][0], chart.data[0].at(-1)];
          return barMs ? [first - barMs / 2, last + barMs / 2] : [Math.min(first, last - LINE_SPAN_MIN_MS), last];
        },
      },
      y: { range: (_chart, _min, max) => [0, axisTop(max, steps)] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        space: 96,
        grid: { show: false },
        values: (_chart, times, _axis, _space, step) => times.map((ms) => timeTick(ms, step)),
      },
      {
        ...axis,
        size: 52,
        space: 24,
        incrs: steps,
        grid: { stroke: () => style.borderTopColor, width: 1 },
        values: (_chart, values) => values.map(tick),
      },
    ],
    series: [{}, series],
    hooks: {
      setCursor: [
        ({ cursor, over }) =>
          onHover(typeof cursor.idx === "number" ? { index: cursor.idx, left: over.offsetLeft + (cursor.left ?? 0) } : null),
      ],
      setSelect: [(chart) => chart.select.width > 0 && select(chart, chart.select.left, chart.select.left + chart.select.width)],
      // uPlot swallows the click that ends a drag.
      ready: [(chart) => onSelect && chart.over.addEventListener("click", (event) => select(chart, event.offsetX, event.offsetX))],
    },
  };
}

/**
 * Returns the end of the axis: two or three steps, so that a labelled line lies above the highest value.
 * @param {number | null} max
 * @param {number[]} steps
 */
function axisTop(max, steps) {
  const highest = Math.max(1, max ?? 0);
  const step = steps.find((one) => 3 * one >= highest) ?? highest;
  return step * Math.ceil(highest / step);
}

/**
 * @param {number} timeMs
 * @param {number} stepMs
 */
function timeTick(timeMs, stepMs) {
  const text = time(timeMs);
  if (stepMs >= DAY) return text.slice(0, 10);
  if (stepMs >= MINUTE) return text.includes(" 00:00") ? text.slice(0, 10) : text.slice(11, 16);
  return stepMs >= SECOND ? text.slice(11, 19) : text.slice(11);
}
