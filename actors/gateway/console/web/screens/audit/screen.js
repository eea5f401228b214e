// Who has read what. These screens do not follow new blocks, because each reading adds to what they show.
import { Failure, get } from '../../api.js';
import { t } from '../../format.js';
import { isAuditor, isGuest, isHosted, live, now } from '../../live.js';
import { Page, Tabs } from '../../parts/basics.js';
import { FieldInput } from '../../parts/fields.js';
import { Chip } from '../../parts/filters.js';
import { JobState, useJob } from '../../parts/query.js';
import { labelOf, loadTables, titleOf } from '../../parts/values.js';
import { to } from '../../routes.js';
import { html, useLayoutEffect, useState } from '../../ui.js';
import { Activity, loadActivity } from './activity.js';
import { Entries, loadEntries } from './log.js';
import { Verification } from './verification.js';

const readingKinds = ['read', 'search', 'sql', 'export', 'comparison', 'subscription'];
const searches = {
  log: { load: loadEntries, Found: Entries, kinds: [...readingKinds, 'write', 'login', 'refusal', 'administration', 'shell'] },
  activity: { load: loadActivity, Found: Activity, kinds: readingKinds },
};

/** By the reader's calendar. `from` and `until` are the first and the last day. */
function periods() {
  const today = new Date(now());
  const day = (months, date) => new Date(Date.UTC(today.getFullYear(), today.getMonth() + months, date)).toJSON().slice(0, 10);
  const until = day(0, today.getDate());
  return { today: { from: until, until }, this_month: { from: day(0, 1), until }, last_month: { from: day(-1, 1), until: day(0, 0) } };
}

function midnightMs(day, daysLater) {
  if (!day) return undefined;
  const date = new Date(`${day}T00:00`);
  if (isNaN(date)) throw new Failure({ code: 'bad_link' });
  return Math.max(date.setDate(date.getDate() + daysLater), 0);
}

function Filter({ tab, given, catalogue: { names, tableOf }, searchAgain }) {
  const [draft, setDraft] = useState(given);
  const table = tableOf(draft.table);

  function search(changes) {
    const chosen = Object.entries({ ...draft, ...changes, key: draft.table && draft.key, before: '' }).filter(([, text]) => text);
    const address = to(['audit', tab], Object.fromEntries(chosen));
    if (address === location.hash) searchAgain();
    setDraft({ ...draft, ...changes });
    location.hash = address;
  }

  function submit(event) {
    event.preventDefault();
    search();
  }

  const input = (name, label, rest) => html`
    <label><small>${label}</small>
      <${FieldInput} name=${name} value=${draft[name] ?? ''} onText=${(text) => setDraft({ ...draft, [name]: text })} ...${rest} />
    </label>`;
  return html`
    <form class="card padded chooser" onSubmit=${submit}>
      <div class="menus">
        ${input('table', t('table'), { only: names, choiceText: (name) => titleOf(tableOf(name)) })}
        ${tab === 'log' && input('key', t('audit.key'), { disabled: !draft.table, placeholder: table.key.map((name) => labelOf(table, name)).join() })}
        ${input('account', t('account'))}
        ${input('kind', t('audit.kind'), { only: searches[tab].kinds, choiceText: (kind) => t(`audit.kind.${kind}`) })}
      </div>
      <div class="menus">
        ${input('from', t('audit.from'), { type: 'date{}' })}
        ${input('until', t('audit.until'), { type: 'date{}', min: draft.from })}
        ${Object.entries(periods()).map(
          ([name, days]) => html`
          <${Chip} pressed=${days.from === draft.from && days.until === draft.until} onClick=${() => search(days)}>${t(`audit.${name}`)}<//>`,
        )}
        <button class="primary unprinted">${t('audit.search')}</button>
      </div>
    </form>`;
}

/** Also names the tables that the account may not read. `chosen` can be one that no longer exists. */
async function loadCatalogue(chosen) {
  const [contracts, tableOf] = await Promise.all([get('/v1/contracts'), loadTables()]);
  const names = contracts.sort((a, b) => a.builtin - b.builtin).flatMap((x) => x.tables);
  return { tableOf, names: chosen && !names.includes(chosen) ? [chosen, ...names] : names };
}

function Search({ tab, query }) {
  const { load, Found } = searches[tab];
  // The activity of all times would take too long to read.
  const given = tab === 'activity' && !query.from && !query.until ? { ...query, ...periods().this_month } : query;
  const [catalogue, setCatalogue] = useState();
  const job = useJob();
  useLayoutEffect(
    () =>
      void job.start(async (options) => {
        const { from, until, account, ...rest } = given;
        const loaded = await loadCatalogue(given.table);
        setCatalogue(loaded);
        return load({ ...rest, account: account?.trim(), since_ms: midnightMs(from, 0), until_ms: midnightMs(until, 1) }, options, loaded);
      }),
    [],
  );
  return html`
    ${catalogue && html`<${Filter} tab=${tab} given=${given} catalogue=${catalogue} searchAgain=${job.retry} />`}
    <${JobState} of=${job} />
    ${job.data && html`<${Found} ...${job.data} tableOf=${catalogue.tableOf} filter=${given} />`}`;
}

export function Audit({ parts, query }) {
  const tabs = !isAuditor() || isGuest() ? ['activity'] : isHosted() ? ['log', 'activity'] : ['log', 'activity', 'verify'];
  const tab = tabs.includes(parts[0]) ? parts[0] : tabs[0];
  const { table, account, from, until } = query;
  return html`
    <${Page} title=${t('audit')} about=${t(tab === 'log' && isHosted() ? 'audit.log.about.hosted' : `audit.${tab}.about`, live.session)}>
      <${Tabs} of=${tabs.map((each) => [to(['audit', each], { table, account, from, until }), t(`audit.${each}`), each === tab])} />
      ${tab === 'verify' ? html`<${Verification} />` : html`<${Search} tab=${tab} query=${query} />`}
      ${tabs.length === 1 && html`<p class="muted">${t('audit.only_auditors')}</p>`}
    <//>`;
}
