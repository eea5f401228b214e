// The file that is being compared, and the jobs for it. It is kept while the clerk looks at other
// screens, until another file is chosen or the session ends.
import { Failure, get } from '../../api.js';
import { runJob } from '../../jobs.js';
import { announce, live, useEvent } from '../../live.js';
import { isEncrypted } from '../../parts/values.js';
import { useState } from '../../ui.js';
import { guessTable, savedFor } from './saved.js';

let work = {};

export function update(changes) {
  Object.assign(work, changes);
  announce('compare');
}

export const cancel = () => work.running?.abort.abort();

/** Renders the component again after each update. */
export function useWork() {
  useEvent('compare', useState()[1]);
  if (work.session !== live.session) {
    cancel();
    work = {};
  }
  return work;
}

/** The fields that a comparison decrypts. */
export const encryptedFields = ({ table, rules }) => (rules ?? []).map((x) => x.field).filter((name) => isEncrypted(table.fields[name]));

/** Runs `task` in place of the running one. It gets a function that runs a job, and returns the changes of the work. */
async function start(name, task) {
  cancel();
  const running = { name, abort: new AbortController() };
  const ifCurrent = (changes) => work.running === running && update(changes);
  const { file, form } = work;
  const reveals = name !== 'preview' && encryptedFields(work).length > 0;
  const job = (kind, request) =>
    runJob(
      kind,
      { name: file.name, ...form, ...request },
      { file: work.content, reveals, signal: running.abort.signal, onProgress: (progress) => ifCurrent({ progress }) },
    );
  update({ running, progress: null, failed: null });
  try {
    ifCurrent({ ...(await task(job)), running: null });
  } catch (error) {
    ifCurrent({ running: null, failed: { name, error, retry: () => start(name, task) } });
  }
}

/** A copy of the file, so that all jobs read the same bytes, even if it is saved again meanwhile. */
async function load(own) {
  const [bytes, contracts, tables] = await Promise.all([
    own.file.arrayBuffer().catch(() => Promise.reject(new Failure({ code: 'unreadable_file' }))),
    get('/v1/contracts'),
    get('/v1/tables'),
  ]);
  const builtin = contracts.filter((x) => x.builtin).flatMap((x) => x.tables);
  Object.assign(own, { content: new Blob([bytes]), tables: tables.filter((x) => x.readable && !builtin.includes(x.table)) });
}

/** Finds the columns, and for them the table and the rules, unless these are chosen already. */
function inspect(changes) {
  const own = work;
  update({ ...changes, checked: false });
  start('preview', async (job) => {
    if (!own.content) await load(own);
    let preview = changes.rules ? own.preview : await job('preview', {});
    if (preview.fault) return { preview };
    const table = own.table ?? guessTable(own.tables, preview.columns);
    if (!table) return { preview };
    if (!changes.rules && preview.sheets.length > 1) preview = await job('preview', { table: table.table, rules: [] }); // its sheet can be another one
    if (preview.fault) return { preview };
    const kept = JSON.stringify(preview.columns) === JSON.stringify(own.preview?.columns) && own.rules;
    const saved = !kept && savedFor(preview.columns).find((x) => x.table === table.table)?.rules;
    const { rules, ...tried } = await job('preview', { table: table.table, rules: kept || saved || undefined });
    const where = rules?.some((x) => x.field === own.where?.field) ? own.where : null;
    return { preview: tried, table, rules, where, checked: !tried.fault, ...(!kept && { wasSaved: Boolean(saved) }) };
  });
}

export function chooseFile(file) {
  cancel();
  work = { session: live.session, file, form: {}, remember: true };
  inspect({});
}

export const chooseForm = (changes) => inspect({ form: { ...work.form, ...changes } });
export const chooseTable = (table) => inspect({ table, rules: null, where: null });
export const chooseRules = (rules) => inspect({ rules });

export function compare() {
  const { table, rules, preview, form, where } = work;
  const request = { table: table.table, sheet: form.sheet ?? preview.sheet, rules, where: where ? [where] : [] };
  start('compare', async (job) => {
    const result = await job('compare', request);
    const secret = crypto.getRandomValues(new Uint32Array(4)).join();
    return {
      result,
      pinned: { ...request, height: result.height, secret },
      step: null,
      asked: null,
      plan: null,
      stored: null,
      corrections: null,
    };
  });
}

/** Runs a job for the rows as they were compared. `then` makes changes of the work from its result. */
export const proceed = (name, kind, request, then) => start(name, async (job) => then(await job(kind, { ...work.pinned, ...request })));
