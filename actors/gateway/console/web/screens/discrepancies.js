// Differences between an organisation's own data and the chain, and how two parties resolve one.
import { get } from '../api.js';
import { hasText, number, t, time } from '../format.js';
import { live, now, useLoad } from '../live.js';
import { Action, TextInput } from '../parts/action.js';
import { Badge, BlockLink, Card, Detail, Empty, Facts, Line, Loaded, Page, Pager, Table, Tabs, Withheld } from '../parts/basics.js';
import { EarlierForm, inForms } from '../parts/changes.js';
import { useReveal } from '../parts/reveal.js';
import { loadTaking, Obstacles, Take, typedValues } from '../parts/taking.js';
import { fieldOf, FieldValue, inOrder, isolated, keyParts, keyText, Label, labelOf, loadTables, Name, titleOf } from '../parts/values.js';
import { to, toOperation } from '../routes.js';
import { html } from '../ui.js';

const table = 'reconciliation.discrepancies';
const answers = ['ours_is_wrong', 'yours_is_wrong', 'explained'];
const maxLoaded = 5000;

const hasEnded = (x) => x.state === 'closed' || x.state === 'withdrawn';
const ownSide = (x) => (x.to === live.session.home ? 'to' : 'from');
const linesOf = (text = '') => text.split('\n').filter(Boolean);

/** Translates the parts that `tally reconcile` has written, such as "name: another value". With `subject`, fields have their labels. */
export const causeOf = (x, subject) =>
  x.cause.replace(/(?<=^|; )(?:(\w+): )?([^:;]+)(?=;|$)/g, (part, field, cause) =>
    hasText(`cause.${cause}`) ? (field ? `${isolated(labelOf(subject, field))}: ` : '') + t(`cause.${cause}`, x) : part,
  );

function keyOf(subject, text) {
  const parts = keyParts(subject, text);
  return parts ? keyText(subject, parts) : text;
}

/** What the account's party must do next: "answer", "close" or null. */
export function nextStep(x) {
  if (x.state === 'open') return ownSide(x) === 'to' ? 'answer' : null;
  return hasEnded(x) || x.agreed === ownSide(x) ? null : 'close';
}

/** Says that only the partner's review is missing, if so. */
export const waitsText = (x) =>
  !hasEnded(x) && x.agreed === ownSide(x) && t('discrepancy.waits', { party: ownSide(x) === 'to' ? x.from : x.to });

/** Those of the account's party, newest first, and the scheduled comparisons. */
export async function loadDiscrepancies(ended = false) {
  const discrepancies = [];
  let page;
  do {
    page = await get('/v1/discrepancies', { ended: ended || undefined, after: page?.next });
    discrepancies.push(...page.discrepancies);
  } while (page.next && discrepancies.length < maxLoaded);
  discrepancies.sort((a, b) => b.opened_ms - a.opened_ms);
  return { discrepancies, comparisons: page.comparisons, complete: !page.next };
}

export function DiscrepancyState({ of }) {
  if (of.state === 'open' && Number(of.due_ms) < now()) return html`<${Badge} tone="bad">${t('discrepancy.overdue')}<//>`;
  return html`<${Badge} tone=${of.state === 'closed' ? 'good' : nextStep(of) ? 'warn' : 'plain'}>${t(`discrepancy.${of.state}`)}<//>`;
}

const Comparisons = ({ rows, tableOf }) => html`
  <${Card} title=${t('comparisons')}>
    <${Table} rows=${rows} columns=${[
      [t('table'), (x) => html`<${Name}>${titleOf(tableOf(x.table))}<//><small>${x.name}, ${x.account}</small>`],
      [t('time'), (x) => time(x.started_ms)],
      [
        t('result'),
        (x) => html`
        <${Badge} tone=${{ equal: 'good', different: 'warn', failed: 'bad' }[x.result]}>${t(`comparison.${x.result}`, x)}<//>
        <${Detail} text=${x.failure} />`,
        'wrapped',
      ],
    ]} />
  <//>`;

export function Discrepancies({ parts: [tab] }) {
  const ended = tab === 'ended';
  const loaded = useLoad(
    () => Promise.all([loadDiscrepancies(ended), loadTables()]),
    ([data]) => data.discrepancies.map((x) => x.id),
  );
  const columns = (tableOf) => [
    [
      t('discrepancy'),
      (x) => html`
      <a href=${to(['discrepancy', x.id])}>${causeOf(x, tableOf(x.subject))}</a><small><${Name}>${titleOf(tableOf(x.subject))}<//></small>`,
      'wrapped',
    ],
    [t('rows'), (x) => number(x.rows), 'number wide'],
    [t('discrepancy.from'), (x) => x.from, 'wide'],
    [t('discrepancy.to'), (x) => x.to, 'wide'],
    [t('deadline'), (x) => (x.due_ms ? time(x.due_ms, { dateStyle: 'medium' }) : t('deadline.none')), 'wide'],
    [t('state'), (x) => html`<${DiscrepancyState} of=${x} />`],
  ];
  return html`
    <${Page} title=${t('discrepancies')} about=${t('discrepancies.about')}>
      <${Tabs} of=${[
        ['#/discrepancies', t('discrepancies.current'), !ended],
        ['#/discrepancies/ended', t('discrepancies.ended'), ended],
      ]} />
      <${Loaded} from=${loaded}>${([{ discrepancies, comparisons, complete }, tableOf]) => html`
        <${Card}>
          ${
            discrepancies.length
              ? html`<${Table} rows=${discrepancies} columns=${columns(tableOf)} />`
              : html`
            <${Empty} icon="good" hint=${t('discrepancies.hint')}>${t(ended ? 'discrepancies.none_ended' : 'discrepancies.none')}<//>`
          }
          ${!complete && html`<${Line} href=${to(['table', table])}>${t('discrepancies.all')}<//>`}
        <//>
        ${comparisons.length > 0 && html`<${Comparisons} rows=${comparisons} tableOf=${tableOf} />`}`}
      <//>
    <//>`;
}

const Note = ({ set }) =>
  html`<${TextInput} label=${t('note.optional')} param=${['reconciliation', 'answer', 'note']} onText=${(text) => set('note', text)} />`;

const OperationId = ({ set }) => html`
  <label>${t('operation.id')}<input required pattern="[0-9a-f]{32}" onInput=${(event) => set('operations', event.target.value)} /></label>`;

/** A comparison opens one discrepancy for each cause. Those that wait for the same agreement can be closed together. */
async function loadSiblings(of) {
  if (nextStep(of) !== 'close') return [];
  const isSibling = (x) => x.id !== of.id && ['subject', 'height', 'from', 'to'].every((name) => x[name] === of[name]);
  return (await loadDiscrepancies()).discrepancies.filter((x) => isSibling(x) && nextStep(x) === 'close');
}

function Close({ of, siblings, subject, primary }) {
  const isChosen = (values, x) => values[x.id] ?? (x.answer === of.answer && x.note === of.note);
  const Form = ({ values, set }) => html`
    ${siblings.length > 0 && html`<p>${t('step.close.also')}</p>`}
    ${siblings.map(
      (x) => html`
      <label class="choice">
        <input type="checkbox" checked=${isChosen(values, x)} onChange=${(event) => set(x.id, event.target.checked)} />
        <span><${Name}>${causeOf(x, subject)}<//><small>${x.answer && t(`answer.${x.answer}`, x)} <${Name}>${x.note}<//></small></span>
      </label>`,
    )}
    <${Note} set=${set} />`;
  return html`
    <${Action} primary=${primary} label=${t('step.close')} about=${t('step.close.about', of)} call="reconciliation.close" Form=${Form}
      args=${(values) => [of, ...siblings.filter((x) => isChosen(values, x))].map((x) => ({ id: x.id, note: values.note }))} />`;
}

function Steps({ of, stores, ...others }) {
  const Answer = ({ set }) => html`
    ${answers.map(
      (each) => html`
      <label class="choice">
        <input type="radio" name="answer" value=${each} required onChange=${() => set('answer', each)} />${t(`answer.${each}`, of)}
      </label>`,
    )}
    <${Note} set=${set} />`;
  const step = (name, Form) => html`
    <${Action} primary=${name === nextStep(of) && !stores.length} label=${t(`step.${name}`)} about=${t(`step.${name}.about`, of)}
      call="reconciliation.${name}" Form=${Form} args=${(values) => ({ id: of.id, ...values })} />`;
  const isAsked = ownSide(of) === 'to';
  return (
    !hasEnded(of) && [
      !isAsked && step('withdraw', Note),
      isAsked && of.owner !== live.session.account && step('take'),
      of.state !== 'open' && step('link', OperationId),
      isAsked && step('answer', Answer),
      nextStep(of) === 'close' && html`<${Close} of=${of} primary=${!stores.length} ...${others} />`,
      stores.length > 0 && html`<${Take} discrepancy=${of} table=${others.subject} stores=${stores} />`,
    ]
  );
}

const factsOf = (x, subject) => [
  [t('state'), html`<${DiscrepancyState} of=${x} />`],
  [t('table'), html`<a href=${to(['table', x.subject])}><${Name}>${titleOf(subject)}<//></a>`],
  x.height !== '0' && [t('height'), html`<${BlockLink} height=${x.height} />`],
  [t('discrepancy.from'), `${x.opened_by} · ${time(x.opened_ms)}`],
  [t('discrepancy.to'), x.owner ?? x.to],
  x.due_ms && [t('deadline'), time(x.due_ms)],
  x.answer && [t('step.answer'), t(`answer.${x.answer}`, x)],
  x.note && [t('note'), x.note],
  x.state !== 'open' && [t('discrepancy.agreed'), x[x.agreed] ?? t(`agreed.${x.agreed}`)],
  ...linesOf(x.corrections).map((line) => [
    t('discrepancy.correction'),
    html`
    <a href=${toOperation(...line.split(' '))}>${t('discrepancy.corrected_by', { account: line.split(' ')[1] })}<small><code>${line.split(' ')[0]}</code></small></a>`,
  ]),
];

/** One line for each field that differs. */
function Differences({ discrepancy, subject, rows }) {
  const fieldsIn = (row) =>
    inOrder(subject, [...row.hidden, ...Object.keys({ ...row.attached, ...row.compared, ...row.current })]).filter(
      (name) => !subject.key.includes(name),
    );
  const lines = rows.flatMap((row) =>
    (fieldsIn(row).length ? fieldsIn(row) : ['']).map((field) => ({ ...row, attached: typedValues(subject, row.attached), field })),
  );
  const remark = (key) => html`<i class="muted">${t(`discrepancy.${key}`)}</i>`;
  const valueIn = (side) => (x) => {
    if (!x[side] || (side === 'attached' && discrepancy.cause === 'only on the chain')) return remark('no_row');
    if (x.hidden.includes(x.field)) return html`<${Withheld} icon="hidden">${t('discrepancy.hidden')}<//>`;
    if (side === 'attached' && !Object.hasOwn(x.attached, x.field)) return remark('not_attached');
    const isEqual = side === 'current' && fieldOf(x.attached, x.field) === (fieldOf(x.current, x.field) ?? null);
    return html`
      <${FieldValue} table=${{ ...subject, hidden: {} }} name=${x.field} row=${x[side]} />
      ${isEqual && html` <${Badge} tone="good">${t('discrepancy.equal')}<//>`}`;
  };
  return html`
    <${Table} rows=${lines} columns=${[
      [t('discrepancy.key'), (x) => html`<a href=${to(['find'], { q: x.key })}><${Name}>${keyOf(subject, x.key)}<//></a>`],
      [t('discrepancy.field'), (x) => html`<${Label} owner=${subject} name=${x.field} />`],
      [t('discrepancy.attached', discrepancy), valueIn('attached'), 'wrapped'],
      [t('discrepancy.compared'), valueIn('compared'), 'wrapped'],
      [t('discrepancy.current'), valueIn('current'), 'wrapped'],
    ]} />`;
}

export function Discrepancy({ parts: [id], query: { after } }) {
  const loadPage = (options) => get(`/v1/discrepancies/${encodeURIComponent(id)}`, { after }, options);
  const loaded = useLoad(async () => {
    const [page, tableOf] = await Promise.all([loadPage(), loadTables()]);
    return [page, tableOf, ...(await Promise.all([loadSiblings(page.discrepancy), loadTaking(page, tableOf(page.discrepancy.subject))]))];
  });
  const [rows, button] = useReveal(loaded.data?.[0].rows, async (options) => (await loadPage(options)).rows);
  const shown = loaded.data?.[0].discrepancy;
  return html`
    <${Page} title=${t('discrepancy')} about=${shown && causeOf(shown, loaded.data[1](shown.subject))} back=${['#/discrepancies', t('discrepancies')]}
      actions=${shown && html`<${Steps} of=${shown} siblings=${loaded.data[2]} stores=${loaded.data[3].stores} subject=${loaded.data[1](shown.subject)} />`}>
      <${Loaded} from=${loaded}>${([{ discrepancy, next, form }, tableOf, , { obstacles }]) => html`
        ${waitsText(discrepancy) && html`<p class="notice good">${waitsText(discrepancy)}</p>`}
        <${Card} title=${t('details')}><${Facts} of=${factsOf(discrepancy, tableOf(discrepancy.subject))} /><//>
        <${Card} title=${t('discrepancy.rows', { n: number(discrepancy.rows) })} actions=${button}>
          ${
            rows.length
              ? html`<${Differences} discrepancy=${discrepancy} subject=${inForms(tableOf(discrepancy.subject), form)} rows=${rows} />`
              : html`<${Empty}>${t('discrepancy.no_keys')}<//>`
          }
          <${Obstacles} table=${tableOf(discrepancy.subject)} obstacles=${obstacles} />
          ${form && html`<footer><${EarlierForm} of=${form} /></footer>`}
          <${Pager} name="after" next=${next} />
        <//>`}
      <//>
    <//>`;
}
