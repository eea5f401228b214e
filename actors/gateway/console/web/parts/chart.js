// A line chart over time, drawn by uPlot.
import { locale, number, t, time } from '../format.js';
import { html, useLayoutEffect, useRef, useState } from '../ui.js';
import uPlot from '../vendor/uplot.js';

const height = 170;
// Lines differ in their dashes, too. style.css has the same for the legend.
const looks = [{ color: '--accent' }, { color: '--warn', dash: [4, 3] }];
const clock = (ms, timeStyle = 'short') => time(ms, { timeStyle });

/** A value between two gaps has no line, so it needs a point. */
const isolated = ({ data }, line) => data[line].flatMap((x, i, all) => (x !== null && (all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : []));

function optionsFor(element, lines, onCursor) {
  const style = getComputedStyle(element);
  const color = (name) => style.getPropertyValue(name);
  const axis = { stroke: color('--muted'), font: `12px ${style.fontFamily}`, grid: { stroke: color('--edge'), width: 1 }, ticks: { show: false } };
  return {
    width: element.clientWidth, height, ms: 1, padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx)] },
    scales: { y: { range: (plot, min, max) => [0, max ? 1.1 * max : 1] } },
    axes: [
      { ...axis, size: 26, space: 60, values: (plot, all) => all.map((x) => clock(x)) },
      { ...axis, size: 56, values: (plot, all) => all.map(number) },
    ],
    series: [{}, ...looks.slice(0, lines).map((look) => ({
      stroke: color(look.color), width: 1.5, dash: look.dash?.map((x) => x * devicePixelRatio),
      points: { show: false, size: 4, fill: color(look.color), filter: isolated },
    }))],
  };
}

/** `times` are in ms since 1970. `lines` lists one or two [label, values]; a value that is null is a gap. */
export function Chart({ title, times, lines, empty }) {
  const [element, plot] = [useRef(), useRef()];
  const [cursor, setCursor] = useState();
  const data = [times, ...lines.map(([, values]) => values)];
  useLayoutEffect(() => {
    plot.current = new uPlot(optionsFor(element.current, lines.length, setCursor), data, element.current);
    const resizing = new ResizeObserver(([{ contentRect }]) => plot.current.setSize({ width: contentRect.width, height }));
    resizing.observe(element.current);
    return () => {
      resizing.disconnect();
      plot.current.destroy();
    };
  }, [locale, document.documentElement.dataset.theme]);
  useLayoutEffect(() => plot.current.setData(data), [times.at(-1)]);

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
        ${shown >= 0 && html`
          <span class="muted">${clock(times[shown], 'medium')}</span>
          ${lines.map(([label, values]) => html`<span class="key">${label} <b>${values[shown] === null ? '–' : number(values[shown])}</b></span>`)}`}
      </figcaption>
      <div ref=${element} role="img" aria-label=${[title, `${clock(times[0])}–${clock(times.at(-1))}`, ...new Set(summaries)].join('; ')} />
      ${newest < 0 && html`<p class="muted">${empty}</p>`}
    </figure>`;
}
