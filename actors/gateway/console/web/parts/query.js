// Runs queries as jobs, and shows their progress, their failures and the titles of their columns.
import { download, Failure } from '../api.js';
import { number, t, time } from '../format.js';
import { bytesOf, describeJobs, runJob } from '../jobs.js';
import { useEvent } from '../live.js';
import { termsOf } from '../sql.js';
import { html, useLayoutEffect, useRef, useState } from '../ui.js';
import { Problem } from './basics.js';
import { choiceOf, labelOf, titleOf, typeOf } from './values.js';

// Trying again does not help with these.
const lasting = ['bad_filter', 'bad_link', 'beyond_excel', 'no_encrypted_field', 'only_select', 'sql_unreadable'];

export const zone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** `options` are those of runJob. */
export const runSql = (request, options) =>
  runJob('sql', request, options).catch((failure) => {
    const code = { malformed: 'sql', not_found: 'sql', too_large: 'sql', forbidden: 'sql_unreadable' }[failure.code];
    // The hints about .schema and .help are for the command line.
    throw code ? new Failure({ code, detail: failure.detail.replace(/; \.(schema|tables|help) .*/, '') }) : failure;
  });

/**
 * Returns {busy, progress, data, error, start, cancel, retry, reveal}. `start(work)` cancels the former work, and calls `work` with
 * the options for runJob; without `work` it only clears the state. The work also ends when the screen is left.
 * `reveal` repeats the work with clear values. `retry` never does, because events call it too.
 */
export function useJob() {
  const [state, setState] = useState({});
  const job = useRef({}).current;

  async function start(work, reveals = false) {
    job.controller?.abort();
    const controller = new AbortController();
    Object.assign(job, { controller, work });
    const show = (next) => job.controller === controller && setState(next);
    show({ busy: Boolean(work) });
    try {
      if (work)
        show({ data: await work({ reveals, signal: controller.signal, onProgress: (progress) => show({ busy: true, progress }) }) });
    } catch (error) {
      show({ error: controller.signal.aborted ? new Failure({ code: 'cancelled' }) : error });
    }
  }

  const cancel = () => job.controller?.abort();
  useLayoutEffect(() => cancel, []);
  return { ...state, start, cancel, retry: () => start(job.work), reveal: () => start(job.work, true) };
}

/** For a job whose result is on the screen, where an erased row must not stay. */
export function useQuery() {
  const job = useJob();
  useEvent('erase', () => (job.data || job.busy) && job.retry());
  return job;
}

/** The Failure that says why the node runs no jobs, if that is so. A failed job says it too. */
export function useJobsOff() {
  const [off, setOff] = useState();
  useLayoutEffect(
    () =>
      void describeJobs().then(
        (jobs) => setOff(jobs.off),
        () => {},
      ),
    [],
  );
  return off;
}

export function JobState({ of: { busy, progress = {}, error, cancel, retry, reveal } }) {
  if (error?.code === 'masked')
    return html`<div class="notice warn" role="status"><span class="grow">${t('code.masked')}</span><button onClick=${reveal}>${t('reveal.continue')}</button></div>`;
  if (error?.code === 'sql')
    return html`<div class="notice bad" role="alert"><div class="grow">${t('code.sql')}<br /><code lang="en">${error.detail}</code></div></div>`;
  if (error?.code === 'cancelled')
    return html`<div class="notice plain" role="status"><span class="grow">${t('code.cancelled')}</span><button onClick=${retry}>${t('retry')}</button></div>`;
  if (error) return html`<${Problem} error=${error} retry=${lasting.includes(error.code) ? null : retry} />`;
  const step = progress.waiting ? 'waiting' : progress.total ? 'written' : progress.done ? 'read' : 'running';
  return (
    busy &&
    html`
    <div class="notice plain working" aria-busy="true">
      <progress aria-label=${t('sql.running')} />
      <span class="grow">${t(`sql.${step}`, { n: progress.done })}</span>
      <button onClick=${cancel}>${t('cancel')}</button>
    </div>`
  );
}

export function termTitle(table, { field, how, currency }) {
  if (!how) return labelOf(table, field);
  return t(`term.${how}`, { name: field && labelOf(table, field) }) + (currency ? ` (${currency})` : '');
}

/** The columns of a result, with `title`, and with `field` and `how` if they are terms of the table. */
export function columnsOf(table, result) {
  const plain = (sql) => sql.replace(/["`\s]/g, '');
  const isOwn = result.tables.every((name) => name === table.table);
  const terms = new Map(isOwn ? termsOf(table).map((term) => [plain(term.sql), term]) : []);
  return result.columns.map(({ name, type }) => {
    const term = terms.get(plain(name));
    return { ...term, type, title: term ? termTitle(table, term) : name };
  });
}

/** Translates what `tally sql` says about a result. */
export function noteText(table, note) {
  const owner = note.table === table.table ? table : { table: note.table };
  return t(`note.${note.code}`, { table: titleOf(owner), names: note.fields.map((name) => labelOf(owner, name)).join(', ') });
}

/** Saves all rows of `query` at the height of `result`, which has its columns. With a `format`, they are an export of the table. */
export async function saveWorkbook(table, query, result, options, warnings = [], format) {
  const columns = columnsOf(table, result).map(({ title, field, how }) => {
    const { kind, choices = [] } = typeOf(field && !how ? table.fields[field] : '');
    const labels =
      kind === 'bool' ? ['true', 'false'].map((x) => [x, t(`value.${x}`)]) : choices.map((x) => [x, choiceOf(table, field, x)]);
    return { title, field, labels: Object.fromEntries(labels) };
  });
  const facts = [
    [t('height'), result.height ? number(result.height) : ''],
    [t('sql.zone'), zone()],
    [t('sql.saved'), time(Date.now())],
    ['SQL', query.length > 30000 ? `${query.slice(0, 30000).toWellFormed()}…` : query],
  ];
  const layout = {
    format,
    columns,
    warnings: [...warnings, ...result.notes.map((note) => noteText(table, note))],
    facts: facts.map(([title, text]) => ({ title, text })),
  };
  const file = await runSql({ query, height: result.height, export: layout, table: format && table.table }, options);
  download(
    [bytesOf(file)],
    `${table.table}.${format ?? 'xlsx'}`,
    format === 'csv' ? 'text/csv' : 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet',
  );
}
