// The links between all nodes, and the load of the last hour.
import { get } from '../api.js';
import { list, locale, number, t } from '../format.js';
import { useEvent, useLive, useLoad } from '../live.js';
import { html, useMemo } from '../ui.js';
import { Name } from './admin.js';
import { Badge, Card, Loaded } from './basics.js';
import { Chart } from './chart.js';

const down = -1;
const maxWideColumns = 8;
const maxNamedLinks = 6;
const minSteps = 60;
const marks = { down: ['✕', 'bad'], unknown: ['?', 'plain'], up: ['✓'], none: ['–'] };

/** These change without a block. */
function usePolled(path, pauseMs) {
  const loaded = useLoad(() => get(path), undefined, pauseMs);
  useEvent('mesh', loaded.refresh);
  return loaded;
}

const toMs = (us) => (us === null ? null : us < 10000 ? Math.max(Math.round(us / 100), 1) / 10 : Math.round(us / 1000));

const Mark = ({ kind }) =>
  html`<td class=${marks[kind][1]}><span role="img" aria-label=${t(`links.${kind}`)}>${marks[kind][0]}</span></td>`;

function Cell({ from, to, us }) {
  if (from === to || (!from.voter && !to.voter)) return html`<${Mark} kind="none" />`;
  if (us > 0) return html`<td>${number(toMs(us))}</td>`;
  return html`<${Mark} kind=${us === null ? 'unknown' : us === down ? 'down' : 'up'} />`;
}

/**
 * A link is down if one of its ends says so. `alone` names the nodes without any link, and `cut` has the pairs of names of the other
 * links that are down. `up`, `unknown` and `total` count links.
 */
export function surveyLinks(nodes) {
  const links = nodes.flatMap((from, i) =>
    nodes.flatMap((to, j) => {
      if (i >= j || (!from.voter && !to.voter)) return [];
      const claims = [from.round_trip_us[j], to.round_trip_us[i]].filter((us) => us !== null);
      return { ends: [from.node, to.node], claims };
    }),
  );
  const broken = links.filter(({ claims }) => claims.includes(down));
  const endsOf = (some) => new Set(some.flatMap(({ ends }) => ends));
  const [affected, linked] = [endsOf(broken), endsOf(links.filter(({ claims }) => claims.some((us) => us !== down)))];
  const unknown = links.filter(({ claims }) => claims.length === 0).length;
  return {
    alone: nodes.map(({ node }) => node).filter((name) => affected.has(name) && !linked.has(name)),
    cut: broken.map(({ ends }) => ends).filter((ends) => ends.every((name) => linked.has(name))),
    up: links.length - broken.length - unknown,
    unknown,
    total: links.length,
  };
}

function Problems({ nodes }) {
  const { alone, cut: pairs } = surveyLinks(nodes);
  const cut = pairs.map((ends) => ends.join(' ↔ '));
  const line = (text, all) =>
    all.length > 0 &&
    html`
    <p>
      <${Badge} tone="bad">${t(text)}<//> <${Name}>${list(all.slice(0, maxNamedLinks))}<//>
      ${all.length > maxNamedLinks && ` ${t('links.more', { n: all.length - maxNamedLinks })}`}
    </p>`;
  return alone.length + cut.length > 0 && html`<div class="change commands">${line('links.alone', alone)}${line('links.down', cut)}</div>`;
}

const Matrix = ({ nodes }) => html`
  <${Problems} nodes=${nodes} />
  <div class="matrix ${nodes.length > maxWideColumns ? 'narrow' : ''}" tabindex="0" role="group" aria-label=${t('links')}>
    <table>
      <thead><tr><td />${nodes.map((x) => html`<th scope="col" title=${x.node}><${Name}>${x.node}<//></th>`)}</tr></thead>
      <tbody>
        ${nodes.map(
          (from) => html`
          <tr>
            <th scope="row" title=${from.node}><${Name}>${from.node}<//></th>
            ${nodes.map((to, i) => html`<${Cell} from=${from} to=${to} us=${from.round_trip_us[i]} />`)}
          </tr>`,
        )}
      </tbody>
    </table>
  </div>
  <footer>
    <small>${t('links.about')}</small>
    <small class="actions">${['down', 'unknown', 'up'].map((kind) => html`<span>${marks[kind][0]} ${t(`links.${kind}`)}</span>`)}</small>
  </footer>`;

/** As useLoad. `current` has the nodes of the response, unless it is out of date. */
export function useLinks() {
  const loaded = usePolled('/v1/mesh/links', 2000);
  return { ...loaded, current: useLive().stale || loaded.error ? undefined : loaded.data?.nodes };
}

export function Links({ from: loaded }) {
  const { data, current } = loaded;
  // The screen is rendered every second, and the matrix can have 16,000 cells.
  const matrix = useMemo(
    () =>
      data &&
      html`
    <${Matrix} nodes=${current ?? data.nodes.map((node) => ({ ...node, round_trip_us: node.round_trip_us.map(() => null) }))} />`,
    [data, current, locale],
  );
  return html`<${Card} title=${t('links')}><${Loaded} from=${loaded}>${() => matrix}<//><//>`;
}

function Charts({ of: load }) {
  const { step_ms, end_ms } = load;
  // After a start, the few values would be lost in an empty hour.
  const first = load.operations.findIndex((n, i, all) => n !== null || load.p50_us[i] !== null || all.length - i <= minSteps);
  const [operations, p50_us, p99_us] = [load.operations, load.p50_us, load.p99_us].map((all) => all.slice(first));
  const times = operations.map((_, i) => end_ms - (operations.length - 1 - i) * step_ms);
  return html`
    <div class="halves padded">
      <${Chart} title=${t('load.rate')} times=${times} empty=${t('load.rate.none')}
        lines=${[[t('load.all'), operations.map((n) => (n === null ? null : (n * 1000) / step_ms))]]} />
      <${Chart} title=${t('load.latency')} times=${times} empty=${t('load.latency.none')}
        lines=${[
          [t('load.p50'), p50_us.map(toMs)],
          [t('load.p99'), p99_us.map(toMs)],
        ]} />
    </div>
    <footer><small>${t('load.about')}</small></footer>`;
}

export function Load() {
  const loaded = usePolled('/v1/mesh/load', 5000);
  return html`<${Card} title=${t('load')}><${Loaded} from=${loaded}>${(data) => html`<${Charts} of=${data} />`}<//><//>`;
}
