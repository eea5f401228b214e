// Groups and sums the rows of a table. The choices become SQL, which the user can also edit.
import { describeTable, Failure } from '../api.js';
import { t } from '../format.js';
import { useLoad } from '../live.js';
import { Loaded, Problem } from '../parts/basics.js';
import { Adder, Chip, Choice, conditionsOf, Filters, filtersOf, newFilter, readableFields } from '../parts/filters.js';
import { JobState, runSql, termTitle, useJobsOff, useQuery } from '../parts/query.js';
import { Result } from '../parts/result.js';
import { Label, labelOf, Name } from '../parts/values.js';
import { to } from '../routes.js';
import { kindOf, summary, termsOf } from '../sql.js';
import { html, useLayoutEffect, useState } from '../ui.js';
import { TablePage } from './table.js';

const maxChips = 10;
const typingMs = 250; // a query starts only after a pause, because each one is a process at the node

const pause = (signal) =>
  new Promise((resolve) => {
    setTimeout(resolve, typingMs);
    signal.addEventListener('abort', resolve);
  });

/** The likely terms are buttons, and the others are in a menu. */
function Terms({ title, table, terms, isLikely, chosen, choose }) {
  const likely = terms.filter(isLikely).slice(0, maxChips);
  const shown = terms.filter((x) => likely.includes(x) || chosen.includes(x.id));
  const toggle = (id) => choose(chosen.includes(id) ? chosen.filter((x) => x !== id) : [...chosen, id]);
  return html`
    <${Choice} title=${title}>
      ${shown.map((x) => html`<${Chip} key=${x.id} pressed=${chosen.includes(x.id)} onClick=${() => toggle(x.id)}><${Name}>${termTitle(table, x)}<//><//>`)}
      <${Adder} label=${t('sums.more')} add=${toggle} options=${terms.filter((x) => !shown.includes(x)).map((x) => [x.id, termTitle(table, x)])} />
    <//>`;
}

function Choices({ table, terms, state: { groups, values, filters }, change }) {
  const fields = readableFields(table);
  const offered = terms.filter((x) => !x.field || fields.includes(x.field));
  const isPlain = (field) => ['text', 'int64', 'bool', 'one_of'].includes(kindOf(table, field)) && String(table.key) !== field;
  // An input with half a date has no value, and would select all rows.
  const check = (event) => change({ incomplete: [...event.currentTarget.elements].some((x) => x.validity.badInput) });
  return html`
    <form class="card padded chooser" onSubmit=${(event) => event.preventDefault()} onKeyUp=${check} onChange=${check} onClick=${check}>
      <${Terms} title=${t('sums.groups')} table=${table} terms=${offered.filter((x) => x.isGroup)} chosen=${groups}
        isLikely=${(x) => (x.how ? x.how === 'month' : isPlain(x.field))} choose=${(ids) => change({ groups: ids })} />
      <${Terms} title=${t('sums.values')} table=${table} terms=${offered.filter((x) => !x.isGroup)} chosen=${values}
        isLikely=${(x) => x.how === 'count' || (x.how === 'sum' && !table.key.includes(x.field))}
        choose=${(ids) => change({ values: ids.length ? ids : ['.count'] })} />
      <${Filters} table=${table} filters=${filters} change=${(next) => change({ filters: next })} />
    </form>`;
}

function SqlBox({ table, text, isOwn, edit, run }) {
  const submit = (event) => {
    event.preventDefault();
    run();
  };
  return html`
    <form class="card padded sql" onSubmit=${submit}>
      <textarea aria-label="SQL" translate=${false} spellcheck=${false} autocapitalize="off" rows="7" maxlength="20000" value=${text}
        onInput=${(event) => edit(event.target.value)} onKeyDown=${(event) => event.key === 'Enter' && (event.ctrlKey || event.metaKey) && submit(event)} />
      <div class="actions">
        <button class=${isOwn ? 'primary' : null}>${t('sql.run')}</button>
        ${isOwn ? html`<button type="button" class="quiet" onClick=${() => edit(undefined)}>${t('sql.discard')}</button>` : html`<small>${t('sql.about')}</small>`}
      </div>
      <details>
        <summary>${t('sql.fields')}</summary>
        ${readableFields(table).map((name) => html`<small><code>${name}</code> ${labelOf(table, name) !== name && html`<${Label} owner=${table} name=${name} />`}</small>`)}
      </details>
    </form>`;
}

/** `sql` is text that the user has written. `broken` is true if the address asks for something that has no control. */
function stateOf(table, terms, { group, values = '.count', sql, ...conditions }) {
  const ids = (text, isGroup) => (text?.split(',') ?? []).map((id) => terms.find((x) => x.id === id && Boolean(x.isGroup) === isGroup)?.id);
  const state = { groups: ids(group, true), values: ids(values, false), filters: filtersOf(table, conditions), sql };
  if (!state.filters || [...state.groups, ...state.values].includes(undefined))
    return { groups: [], values: ['.count'], filters: [], broken: true };
  const field = readableFields(table).find((name) => kindOf(table, name).includes('date'));
  if (field && !state.filters.some((x) => x.field === field)) state.filters.unshift(newFilter(table, field));
  return state;
}

function requestOf(table, terms, { groups, values, filters, broken, incomplete }) {
  if (broken || incomplete) return { error: new Failure({ code: broken ? 'bad_link' : 'bad_filter' }) };
  const chosen = (ids) => ids.map((id) => terms.find((x) => x.id === id));
  try {
    return summary(table, chosen(groups), chosen(values), conditionsOf(table, filters));
  } catch (error) {
    return { error };
  }
}

function Summary({ table, query }) {
  const terms = termsOf(table);
  const [state, setState] = useState(() => stateOf(table, terms, query));
  const job = useQuery();
  const generated = requestOf(table, terms, state);
  const isOwn = state.sql !== undefined;
  const request = isOwn ? { query: state.sql } : generated;
  const work = async (options) => ({ query: request.query, result: await runSql(request, options) });

  // Anyone can send a link, so written SQL waits for a click.
  useLayoutEffect(() => {
    job.start(isOwn || generated.error ? undefined : (options) => pause(options.signal).then(() => work(options)));
  }, [isOwn, generated.query]);

  // A new address would show the screen anew, and take the focus from the input.
  function keepInAddress() {
    const address = {
      group: state.groups.join() || undefined,
      values: state.values.join(),
      ...conditionsOf(table, state.filters),
      sql: state.sql,
    };
    if (!state.broken) history.replaceState(null, '', to(['sums', table.table], address));
  }
  useLayoutEffect(keepInAddress, [isOwn, generated.query]);

  function run() {
    keepInAddress();
    if (!request.error) job.start(work);
  }

  const choose = (changed) =>
    setState((old) => ({ ...old, ...changed, ...(!('incomplete' in changed) && { sql: undefined, broken: false }) }));
  return html`
    <div class="summing ${isOwn ? 'own' : ''}">
      <${Choices} table=${table} terms=${terms} state=${state} change=${choose} />
      <${SqlBox} table=${table} text=${request.query ?? ''} isOwn=${isOwn} run=${run} edit=${(sql) => setState({ ...state, sql })} />
    </div>
    ${
      isOwn &&
      !job.busy &&
      !job.error &&
      job.data?.query !== state.sql &&
      html`
      <p class="notice plain" role="status">${t(job.data ? 'sql.edited' : 'sql.not_run')}</p>`
    }
    <${JobState} of=${request.error ? request : job} />
    ${job.data && html`<${Result} table=${table} ...${job.data} />`}`;
}

export function Sums({ parts: [name], query }) {
  const described = useLoad(() => describeTable(name));
  const off = useJobsOff();
  return html`
    <${TablePage} name=${name} table=${described.data} tab="sums">
      ${off ? html`<${Problem} error=${off} />` : html`<${Loaded} from=${described}>${(table) => html`<${Summary} table=${table} query=${query} />`}<//>`}
    <//>`;
}
