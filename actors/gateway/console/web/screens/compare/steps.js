// What the clerk can do with a result: download it, ask a partner, or store the file's values.
import { download } from '../../api.js';
import { list, t } from '../../format.js';
import { bytesOf } from '../../jobs.js';
import { isReadOnly, live, useLoad } from '../../live.js';
import { Badge, Card, Line, Loaded } from '../../parts/basics.js';
import { loadParties } from '../../parts/party.js';
import { inOrder, Label, Name } from '../../parts/values.js';
import { to } from '../../routes.js';
import { html } from '../../ui.js';
import { causeOf } from '../discrepancies.js';
import { Pairs, Reason, RowKey, Side } from './result.js';
import { compare, proceed, update } from './work.js';

const deadlines = [3, 7, 14, 30];
const partiesPauseMs = 30000;
const close = () => update({ step: null });
// The second half of a double click must not press a button that the first half has shown.
const once = (action) => (event) => event.detail > 1 || action();

function save(file, kind) {
  proceed(kind, 'compare', { download: kind }, (saved) => {
    download(
      [bytesOf(saved)],
      `${file.name.replace(/\.\w+$/, '')}-${t(`compare.file.${kind}`)}.${saved.name.split('.').pop()}`,
      'application/octet-stream',
    );
    return kind === 'corrections' && { corrections: { changed: saved.changed, added: saved.added } };
  });
}

function Ask({ work: { result, table, running, asked }, parties }) {
  const { home } = live.session;
  const partners = parties.map((x) => x.party).filter((party) => party !== home);
  const authors = new Set(result.rows.flatMap((x) => [x.last, x.outdated_since]).map((x) => x?.author.split('@')[1]));
  const suggested = partners.filter((party) => authors.has(party));
  const submit = (event) => {
    event.preventDefault();
    const { party, days } = event.target.elements;
    proceed('ask', 'ask', { node: party.value, days: days.value, attach: event.submitter.name === 'attach' }, (answer) => ({
      asked: answer,
    }));
  };
  const needsPartner = asked && Boolean(asked.left_out.no_other_node ?? asked.left_out.not_explained);
  const done =
    asked &&
    html`
    <${Card} title=${t('ask.done', { n: asked.discrepancies.length })}>
      ${asked.discrepancies.map(
        (x) => html`
        <${Line} href=${to(['discrepancy', x.id])} note=${t('ask.asked', x)}><${Name}>${causeOf({ ...x, from: home }, table)}<//><//>`,
      )}
      <${NotAsked} ...${asked} />
    <//>`;
  if (asked && !needsPartner) return done;
  return html`
    ${done}
    <${Card} title=${t('ask')}>
      <form class="padded stack" onSubmit=${submit}>
        <p class="muted">${t('ask.about')}</p>
        <div class="menus">
          <label><small>${t('discrepancy.to')}</small>
            <select name="party">
              <option value="">${t('ask.authors')}</option>
              ${[...new Set([...suggested, ...partners])].map(
                (party) => html`
                <option key=${party} value=${party} defaultSelected=${suggested.length === 1 && suggested[0] === party}>${party}</option>`,
              )}
            </select>
          </label>
          <label><small>${t('deadline')}</small>
            <select name="days">
              <option value="0">${t('deadline.none')}</option>
              ${deadlines.map((n) => html`<option value=${n} defaultSelected=${n === 7}>${t('unit.day', { n })}</option>`)}
            </select>
          </label>
        </div>
        <div class="actions">
          <button name="attach" class="primary" disabled=${Boolean(running)}>${t('ask.attach')}</button>
          <button disabled=${Boolean(running)}>${t('ask.send')}</button>
          <button type="button" disabled=${Boolean(running)} onClick=${close}>${t('close')}</button>
        </div>
        <small>${t('ask.attach.about')}</small>
      </form>
    <//>`;
}

function AskAnyParty({ work }) {
  const loaded = useLoad(loadParties, undefined, partiesPauseMs);
  return html`<${Loaded} from=${loaded}>${(parties) => html`<${Ask} work=${work} parties=${parties} />`}<//>`;
}

const NotAsked = ({ left_out: leftOut, not_attached: notAttached }) =>
  [...Object.entries(leftOut), ['not_attached', notAttached]].map(
    ([why, n]) => n > 0 && html`<footer class="muted">${t(`ask.${why}`, { n })}</footer>`,
  );

const tones = { changed: 'good', new: 'good', unchanged: 'plain', conflict: 'warn', refused: 'bad' };

function Change({ table, row, tense }) {
  const names = inOrder(table, Object.keys(row.after)).filter((name) => !table.key.includes(name));
  const isNew = !Object.keys(row.before).length;
  return html`
    <div class="difference">
      <div><${RowKey} table=${table} row=${row} isOnChain=${!isNew || row.effect === 'conflict' || (tense === 'stored' && row.effect === 'new')} /></div>
      <div>
        ${
          isNew
            ? names.map(
                (name, i) => html`
          ${i > 0 && ' · '}<span class="muted"><${Label} owner=${table} name=${name} /></span> <${Side} table=${table} name=${name} value=${row.after[name]} />`,
              )
            : html`
          <${Pairs} table=${table} of=${names.map((name) => ({ name, left: row.before[name], right: row.after[name] }))} titles=${[t('store.before'), t('store.after')]} />`
        }
        ${row.effect === 'refused' && html`<div><${Reason} ...${row} table=${table} /></div>`}
      </div>
      <div>
        <${Badge} tone=${tones[row.effect]}>${t(`store.${row.effect}`)}<//>
        ${row.effect === 'conflict' && html`<small>${t('row.conflict')}</small>`}
      </div>
    </div>`;
}

function Store({ work: { table, running, plan, stored } }) {
  const { counts, rows, only_chain: kept, digest } = stored ?? plan;
  const tense = stored ? 'stored' : 'plan';
  const open = counts.changed + counts.new;
  const unlisted = Object.values(counts).reduce((a, b) => a + b) - rows.length;
  const parts = Object.keys(tones)
    .filter((effect) => counts[effect])
    .map((effect) => t(`${tones[effect] === 'good' ? tense : 'plan'}.${effect}`, { n: counts[effect] }));
  const confirm = () => proceed('store', 'store', { confirm: digest }, (done) => ({ stored: done }));
  return html`
    <${Card} title=${t(tense)}>
      <div class="padded stack">
        <p role="status"><b>${parts.length ? list(parts) : t('plan.nothing')}</b></p>
        <p class="muted">${!stored && t('plan.about')} ${kept > 0 && t('plan.kept', { n: kept })}</p>
        <div class="actions">
          ${
            stored
              ? html`<button class="primary" disabled=${Boolean(running)} onClick=${once(compare)}>${t('compare.again')}</button>`
              : html`
            <button class="primary" disabled=${Boolean(running) || !open} onClick=${once(confirm)}>${t('plan.confirm', { n: open })}</button>
            <button disabled=${Boolean(running)} onClick=${close}>${t('close')}</button>`
          }
        </div>
      </div>
      ${rows.map((row) => html`<${Change} table=${table} row=${row} tense=${tense} />`)}
      ${unlisted > 0 && html`<footer class="muted">${t('plan.more', { n: unlisted })}</footer>`}
    <//>`;
}

export function Steps({ work }) {
  const { file, result, running, step, stored, corrections } = work;
  const button = (name, action, isPrimary) => html`
    <button name=${name} class=${isPrimary ? 'primary' : null} disabled=${Boolean(running)} onClick=${action}>${t(name)}</button>`;
  const tryStore = () => (stored ? update({ step: 'store' }) : proceed('plan', 'store', {}, (plan) => ({ plan, step: 'store' })));
  const rest = corrections && result.different - corrections.changed - corrections.added;
  return html`
    <div class="actions">
      ${result.different > 0 && !isReadOnly() && [button('ask', () => update({ step: 'ask' }), !step), button('store', tryStore)]}
      ${button('compare.report', () => save(file, 'report'))}
      ${result.different > 0 && button('compare.corrections', () => save(file, 'corrections'))}
    </div>
    ${corrections && html`<p class="notice plain" role="status">${t('compare.corrected', corrections)} ${rest > 0 && t('compare.uncorrected', { n: rest })}</p>`}
    ${step === 'ask' && html`<${AskAnyParty} work=${work} />`}
    ${step === 'store' && html`<${Store} work=${work} />`}`;
}
