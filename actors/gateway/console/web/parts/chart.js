// Charts of lines over time and of stacked columns, drawn by uPlot.
import { locale, number, t, time } from '../format.js';
import { html, useLayoutEffect, useRef, useState } from '../ui.js';
import uPlot from '../vendor/uplot.js';

const height = 170;
// Lines differ in their dashes, too. style.css has the same for the legend.
const appearances = [{ color: '--accent' }, { color: '--warn', dash: [4, 3] }];
const clock = (ms, timeStyle = 'short') => time(ms, { timeStyle });

/** A value between two gaps has no line, so it needs a point. */
const isolated = ({ data }, line) =>
  data[line].flatMap((x, i, all) => (x !== null && (all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : []));

/** `optionsOf(color, axis)` returns the options of one kind of chart. */
function optionsFor(element, optionsOf, onCursor) {
  const style = getComputedStyle(element);
  const color = (name) => style.getPropertyValue(name);
  const axis = {
    stroke: color('--muted'),
    font: `12px ${style.fontFamily}`,
    grid: { stroke: color('--edge'), width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx)] },
    ...optionsOf(color, axis),
  };
}

/** Returns [the ref for its element, the place of the cursor]. It draws again when `version` changes. */
function usePlot(optionsOf, data, version) {
  const [element, plot] = [useRef(), useRef()];
  const [cursor, setCursor] = useState();
  useLayoutEffect(() => {
    plot.current = new uPlot(optionsFor(element.current, optionsOf, setCursor), data, element.current);
    const resizing = new ResizeObserver(([{ contentRect }]) => plot.current.setSize({ width: contentRect.width, height }));
    resizing.observe(element.current);
    return () => {
      resizing.disconnect();
      plot.current.destroy();
    };
  }, [locale, document.documentElement.dataset.theme]);
  useLayoutEffect(() => plot.current.setData(data), [version]);
  return [element, cursor];
}

function lineOptions(color, axis, lines) {
  return {
    scales: { y: { range: (plot, min, max) => [0, max ? 1.1 * max : 1] } },
    axes: [
      { ...axis, size: 26, space: 60, values: (plot, all) => all.map((x) => clock(x)) },
      { ...axis, size: 56, values: (plot, all) => all.map(number) },
    ],
    series: [
      {},
      ...appearances.slice(0, lines).map((appearance) => ({
        stroke: color(appearance.color),
        width: 1.5,
        dash: appearance.dash?.map((x) => x * devicePixelRatio),
        points: { show: false, size: 4, fill: color(appearance.color), filter: isolated },
      })),
    ],
  };
}

/** `times` are in ms since 1970. `lines` lists one or two [label, values]; a value that is null is a gap. */
export function Chart({ title, times, lines, empty }) {
  const data = [times, ...lines.map(([, values]) => values)];
  const [element, cursor] = usePlot((color, axis) => lineOptions(color, axis, lines.length), data, times.at(-1));
  const newest = data[1].findLastIndex((x) => x !== null);
  const shown = cursor ?? newest;
  const summaries = lines.map(([label, values]) => {
    const known = values.filter((x) => x !== null);
    return known.length ? t('chart.range', { label, min: Math.min(...known), max: Math.max(...known) }) : empty;
  });
  return html`
    <figure class="chart">
      <figcaption>
        <b class="grow">${title}</b>
        ${
          shown >= 0 &&
          html`
          <span class="muted">${clock(times[shown], 'medium')}</span>
          ${lines.map(([label, values]) => html`<span class="key">${label} <b>${values[shown] === null ? '–' : number(values[shown])}</b></span>`)}`
        }
      </figcaption>
      <div ref=${element} role="img" aria-label=${[title, `${clock(times[0])}–${clock(times.at(-1))}`, ...new Set(summaries)].join('; ')} />
      ${newest < 0 && html`<p class="muted">${empty}</p>`}
    </figure>`;
}

function columnOptions(color, axis, ticks, series) {
  const paths = uPlot.paths.bars({ size: [0.6, 56] });
  const steps = Array.from({ length: 16 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();
  const compact = new Intl.NumberFormat(locale, { notation: 'compact', maximumSignificantDigits: 4 });
  return {
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    scales: {
      x: { time: false, range: [-0.5, ticks.length - 0.5] },
      y: { range: (plot, min, max) => [1.1 * Math.min(min, 0), max > 0 || min < 0 ? 1.1 * Math.max(max, 0) : 1] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        space: 60,
        incrs: [1, 2, 3, 5, 10],
        grid: { show: false },
        values: (plot, places) => places.map((place) => ticks[place]),
      },
      { ...axis, size: 56, incrs: steps, values: (plot, sizes) => sizes.map(compact.format) },
    ],
    series: [
      {},
      ...series.toReversed().map(({ appearance }) => ({ paths, width: 0, fill: color(`--${appearance}`), points: { show: false } })),
    ],
  };
}

/**
 * A column for each of `titles`; `ticks` are their short forms. `series` lists {label, appearance, sizes, texts}, from the bottom up.
 * An appearance is "ended", "active" or "stuck". The sizes only draw the columns, and the texts are exact.
 * The screen must also have the figures in a table.
 */
export function ColumnChart({ title, titles, ticks, series }) {
  // uPlot does not stack. Each series is drawn up to the sum of those below it, and the lower ones are drawn over it.
  const tops = series.map((_, stack) =>
    titles.map((_, place) => series.slice(0, stack + 1).reduce((sum, { sizes }) => sum + sizes[place], 0)),
  );
  const data = [titles.map((_, place) => place), ...tops.reverse()];
  const [element, cursor] = usePlot((color, axis) => columnOptions(color, axis, ticks, series), data, String(data));
  const shown = cursor ?? titles.length - 1;
  return html`
    <figure class="chart columns padded">
      <figcaption>
        <bdi class="muted">${titles[shown]}</bdi>
        ${series.map(({ label, appearance, texts }) => html`<span class=${appearance}>${label} <b>${texts[shown]}</b></span>`)}
      </figcaption>
      <div ref=${element} role="img" aria-label=${title} />
    </figure>`;
}
