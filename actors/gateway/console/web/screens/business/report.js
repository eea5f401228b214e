// What the tabs share: a job whose result stays until the viewer asks again, and a table of figures with links.
import { get } from '../../api.js';
import { t, time } from '../../format.js';
import { BlockLink, Empty } from '../../parts/basics.js';
import { JobState, runSql, useQuery, zone } from '../../parts/query.js';
import { Name } from '../../parts/values.js';
import { html, useLayoutEffect, useState } from '../../ui.js';

const maxRowsWithoutSearch = 15;
const shades = 3;

/** Returns {rows, height}. A job returns only 1,000 rows, so further ones read the rest at the same height. `query` must have an order. */
export async function allRows(query, options) {
  const { rows, count, height } = await runSql({ query }, options);
  while (rows.length < count)
    rows.push(...(await runSql({ query: `${query}\nLIMIT ${count} OFFSET ${rows.length}`, height }, options)).rows);
  return { rows, height };
}

/** Calls `load(nowMs, options)` once, with the node's time and the options of a job. `children` is a function of its result. */
export function Report({ load, children }) {
  const job = useQuery();
  useLayoutEffect(
    () =>
      void job.start(async (options) => {
        const { now_ms: nowMs } = await get('/v1/mesh');
        return { nowMs, ...(await load(nowMs, options)) };
      }),
    [],
  );
  return html`
    <${JobState} of=${job} />
    ${
      job.data?.height &&
      html`
      <p class="muted as-of">
        ${t('height')} <${BlockLink} height=${job.data.height} /> · ${time(job.data.nowMs)} (<${Name}>${zone()}<//>) · ${t('business.frozen')}
        <button class="quiet unprinted" onClick=${job.retry}>${t('sort.update')}</button>
      </p>`
    }
    ${job.data && children(job.data)}`;
}

/**
 * `columns` are headings. A row is {name, title, cells}, and a cell is {size, text, href}. Its `size` only sorts and shades it;
 * a cell without `text` has no rows behind it. `total` is a row that stays on top. The search looks at `name`.
 */
export function Pivot({ heading, columns, rows, total, isSearchable }) {
  const [search, setSearch] = useState('');
  const [sortedBy, setSortedBy] = useState();
  const shown = rows.filter(({ name }) => !search || name.toLowerCase().includes(search.trim().toLowerCase()));
  if (sortedBy !== undefined) shown.sort((a, b) => b.cells[sortedBy].size - a.cells[sortedBy].size);
  const largest = columns.map((_, place) => Math.max(1, ...rows.map(({ cells }) => cells[place].size)));
  const line = (row) => html`
    <tr key=${row.name} class=${row === total ? 'total' : null}>
      <th scope="row">${row.title}</th>
      ${row.cells.map(
        ({ size, text, href }, place) => html`
        <td class="number shade-${row === total || rows.length < 2 ? 0 : Math.floor((shades * size) / largest[place])}">
          ${text ? html`<a href=${href}>${text}</a>` : html`<span class="muted">–</span>`}
        </td>`,
      )}
    </tr>`;
  return html`
    ${
      isSearchable &&
      rows.length > maxRowsWithoutSearch &&
      html`
      <div class="padded actions">
        <input type="search" aria-label=${t('business.search')} placeholder=${t('business.search')} onInput=${(event) => setSearch(event.target.value)} />
        <small role="status">${t('business.shown', { n: shown.length, count: rows.length })}</small>
      </div>`
    }
    <div class="scroll pivot" tabindex="0">
      <table>
        <thead>
          <tr>
            <th scope="col">${heading}</th>
            ${columns.map(
              (title, place) => html`
              <th scope="col" class="number" aria-sort=${place === sortedBy ? 'descending' : null}>
                <button class="quiet" title=${t('business.sort')} onClick=${() => setSortedBy(place === sortedBy ? undefined : place)}>${title}</button>
              </th>`,
            )}
          </tr>
        </thead>
        <tbody>${total && line(total)}${shown.map(line)}</tbody>
      </table>
    </div>
    ${search && shown.length === 0 && html`<${Empty}>${t('rows.no_match')}<//>`}`;
}
