// What the processes of `tally sync` have reported. The node cannot reach their databases, so it passes decisions on to them.
import { get, send } from '../api.js';
import { duration, hasText, list, number, t } from '../format.js';
import { isGuest, live, useEvent, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { AdminPage, Name, Shell } from '../parts/admin.js';
import { Badge, Card, Detail, Empty, Facts, Loaded, withCode } from '../parts/basics.js';
import { loadTheirs, RecordName, stillConflicts, Values } from '../parts/conflict.js';
import { loadTables, titleOf } from '../parts/values.js';
import { html, useRef } from '../ui.js';

const tones = { running: 'good', loading: 'plain', paused: 'warn', failing: 'bad', stopped: 'bad', silent: 'bad' };
const decisionTones = { pending: 'plain', done: 'good', changed: 'warn', failed: 'bad', expired: 'bad' };

const Step = ({ text, command }) => html`<div><small>${t(text)}</small><${Shell} line="tally sync ${command}" /></div>`;
const count = (n) => (n > 0 ? html`<${Badge} tone="warn">${number(n)}<//>` : number(0));

const mayDecide = (sync) => live.session.admin && !isGuest() && sync.account.endsWith(`@${live.session.home}`) && sync.state !== 'loading';
const DecisionState = ({ of }) => html`<${Badge} tone=${decisionTones[of.state]}>${t(`sync.decision.${of.state}`)}<//>`;

/** Deletes of the outbox, or of the inbox. Those of one side have one version, and are decided together. */
const sideOf = ({ version, number: entry }) => /^d[0-9a-f]{32}(_|$)/.test(version) && (entry > 0 ? 'local' : 'chain');
const labelOfChoice = (entry, action) => t(`sync.button.${sideOf(entry) ? `${sideOf(entry)}.` : ''}${action}`);
// A decision stays pending or done when only the chain's row changes.
const isSameEntry = (a, b) => a.number === b.number && a.version.split('_')[0] === b.version.split('_')[0];

/** A version also says how many later transactions a discard would take. */
const dependents = /_with(\d+)/;
function aboutDiscard(about, { version }) {
  const n = Number(dependents.exec(version)?.[1]);
  return n ? `${about} ${t('sync.confirm.dependents', { n })}` : about;
}
/** That number grows while the application works, which does not concern the other decisions. */
async function versionFor(action, sync, entry) {
  const isSame = (x) => x.number === entry.number && x.version.replace(dependents, '') === entry.version.replace(dependents, '');
  const reported = action === 'discard' ? [] : (await get('/v1/syncs')).filter((x) => x.name === sync.name && x.account === sync.account);
  return (reported[0]?.entries.find(isSame) ?? entry).version;
}

/** `choices` lists {action, label, about}. The dialog keeps the version that was on the screen, so a decision never applies to a later one. */
function Buttons({ sync, entry, choices, Form }) {
  const taken = sync.decisions.find((x) => isSameEntry(x, entry) && ['pending', 'done'].includes(x.state));
  if (taken) return html`<div class="actions">${labelOfChoice(taken, taken.action)}<${DecisionState} of=${taken} /></div>`;
  const request = (action) => async () =>
    send(`/v1/syncs/${sync.name}/decisions`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', 'Tallymesh-Proof': localStorage.getItem('proof') },
      body: JSON.stringify({ account: sync.account, number: entry.number, version: await versionFor(action, sync, entry), action }),
    });
  return html`<div class="actions">${choices.map(
    ({ action, label, about }) => html`
    <${Action} label=${label} about=${action === 'discard' ? aboutDiscard(about, entry) : about} Form=${Form} request=${request(action)} />`,
  )}</div>`;
}

const Decisions = ({ of }) =>
  of.length > 0 &&
  html`
  <div class="change decisions" role="log">
    <small>${t('sync.decisions')}</small>
    ${of.toReversed().map(
      (x) => html`
      <div class="about" key=${`${x.number} ${x.version}`}>
        <${DecisionState} of=${x} /><b>${sideOf(x) ? t('sync.deletes') : t('sync.entry', { number: String(x.number) })}</b>${labelOfChoice(x, x.action)}
        <span class="muted" aria-live="off"><${Name}>${x.author}<//> · ${t('sync.ago', { time: duration(x.age_ms) })}</span>
        ${hasText(`sync.decision.${x.state}.hint`) && html`<span>${withCode(t(`sync.decision.${x.state}.hint`))}</span>`}
      </div>`,
    )}
  </div>`;

function Entry({ of: x, sync, table }) {
  const isConflict = x.status === 'conflict';
  const last = x.theirs?.[0];
  const kind = x.action === 'delete' ? '.delete' : last && !last.after ? '.restore' : '';
  const reason = !isConflict
    ? [`code.${x.reason}`, 'sync.refused.about'].find(hasText)
    : last
      ? `sync.conflict.both${kind}`
      : 'sync.conflict.about';
  // The process overwrites only the row at this height, so that must be the one on the screen.
  const height = x.version.split('_at')[1];
  const mayOverwrite = isConflict && last && height === String(last.height);
  const choice = (action, variant = '') => ({
    action,
    label: t(`sync.button.${action}${variant}`),
    about: t(`sync.confirm.${action}${variant}`),
  });
  const choices = [
    mayOverwrite && choice('overwrite', kind),
    choice('discard', isConflict ? '.conflict' : ''),
    !stillConflicts(x) && choice('retry'),
  ].filter(Boolean);
  const Shown = () => html`<${RecordName} table=${table} entry=${x} /><${Values} table=${table} entry=${x} account=${sync.account} />`;
  const overwrite = html`<${Step} text="sync.overwrite" command="retry sync.toml ${x.number} --overwrite" />`;
  return html`
    <article class="change commands">
      <div class="about">
        <${Badge} tone="warn">${t(isConflict ? 'sync.conflict' : 'refused')}<//>
        <${RecordName} table=${table} entry=${x} /><span class="grow" /><span class="muted">${t('sync.entry', { number: String(x.number) })}</span>
      </div>
      <p>${t(reason)} ${reason === 'sync.refused.about' && html`<code>${x.reason}</code>`}</p>
      <${Values} table=${table} entry=${x} account=${sync.account} />
      ${
        x.version && mayDecide(sync)
          ? html`
        <${Buttons} sync=${sync} entry=${x} choices=${choices} Form=${Shown} />
        ${isConflict && !mayOverwrite && (height && last ? html`<p class="muted">${t('sync.outdated')}</p>` : html`<p class="muted">${t('sync.unseen')}</p>${overwrite}`)}`
          : html`
        <div class="halves">
          ${isConflict ? overwrite : html`<${Step} text="sync.retry" command="retry sync.toml ${x.number}" />`}
          <${Step} text="sync.discard" command="discard sync.toml ${x.number}" />
        </div>`
      }
    </article>`;
}

/** `of` has an entry for each table. */
function Deletes({ of, sync, tableOf }) {
  const [first] = of;
  const side = first.number > 0 ? 'local' : 'chain';
  const n = of.reduce((sum, x) => sum + x.rows, 0);
  const isReferenced = first.reason === 'referenced';
  const Tables = () =>
    html`<${Facts} of=${of.map((x) => [x.table ? html`<${Name}>${titleOf(tableOf(x.table))}<//>` : t('sync.deletes.others'), t('sync.deletes.rows', { n: x.rows })])} />`;
  const choice = (action) => ({ action, label: t(`sync.button.${side}.${action}`), about: t(`sync.confirm.${side}.${action}`, { n }) });
  const step = (action) => html`<${Step} text="sync.button.${side}.${action}" command="${action} sync.toml --deletes --from ${side}" />`;
  return html`
    <article class="change commands">
      <div class="about"><${Badge} tone="warn">${t('sync.deletes')}<//><b>${t(`sync.deletes.${side}`, { n })}</b></div>
      <p>${t(isReferenced ? 'sync.deletes.referenced' : 'sync.deletes.about')}</p>
      <${Tables} />
      ${
        first.version && mayDecide(sync)
          ? html`
        <${Buttons} sync=${sync} entry=${first} choices=${(isReferenced ? ['discard'] : ['retry', 'discard']).map(choice)} Form=${Tables} />
        ${isReferenced && step('retry')}`
          : html`<div class="halves">${['retry', 'discard'].map(step)}</div>`
      }
    </article>`;
}

function Sync({ of: x, tableOf }) {
  const failed = x.entries.filter((each) => !each.rows);
  const deletes = [
    ...Map.groupBy(
      x.entries.filter((each) => each.rows),
      (each) => each.status,
    ),
  ];
  const hasEnded = ['stopped', 'silent'].includes(x.state);
  const isCurrent = !hasEnded && (x.state !== 'failing' || x.instance); // otherwise nobody counts new changes
  const hasButtons = (entries) => mayDecide(x) && entries.some((each) => each.version);
  const needsCommands =
    (x.refused + x.conflicts > 0 && !hasButtons(failed)) ||
    x.rejected + x.unverified > 0 ||
    (x.state === 'paused' ? !hasButtons(deletes.flatMap(([, entries]) => entries)) : !['running', 'loading'].includes(x.state));
  return html`
    <${Card} title=${html`<${Name}>${x.name} · ${x.account}<//>`} actions=${html`<${Badge} tone=${tones[x.state]}>${t(`sync.state.${x.state}`)}<//>`}>
      ${deletes.map(([status, entries]) => html`<${Deletes} key=${status} of=${entries} sync=${x} tableOf=${tableOf} />`)}
      ${failed.map((each) => html`<${Entry} key=${each.number} of=${each} sync=${x} table=${tableOf(each.table)} />`)}
      ${failed.length < x.refused + x.conflicts && html`<footer class="muted">${t('sync.incomplete')}</footer>`}
      <${Decisions} of=${x.decisions} />
      <div class="halves">
        <${Facts} of=${[
          [t('lag'), !isCurrent ? t('unknown') : x.lag_blocks ? t('lag.blocks', { n: x.lag_blocks }) : t('lag.none')],
          [
            t('sync.pending'),
            !isCurrent
              ? t('unknown')
              : x.pending
                ? t('sync.pending.for', { n: x.pending, time: duration(x.oldest_pending_ms) })
                : number(0),
          ],
          [t('sync.report'), t('sync.ago', { time: duration(x.age_ms) })],
        ]} />
        <${Facts} of=${['refused', 'conflicts', 'rejected', 'unverified'].map((each) => [t(`sync.${each}`), count(x[each])])} />
      </div>
      ${
        needsCommands &&
        html`
        <div class="change commands">
          <p>${withCode(t('sync.commands'))}</p>
          <${Detail} text=${x.problem} />
          <div class="halves">
            <${Step} text="sync.status" command="status sync.toml" />
            ${hasEnded && html`<${Step} text="sync.start" command="run sync.toml" />`}
            ${x.rejected > 0 && html`<${Step} text="sync.retry_all" command="retry sync.toml --all" />`}
          </div>
        </div>`
      }
    <//>`;
}

const waitingIn = ({ conflicts, refused, entries }) =>
  Object.entries({ conflicts, refused, deletes: entries.reduce((sum, x) => sum + (x.rows ?? 0), 0) })
    .filter(([, n]) => n > 0)
    .map(([kind, n]) => t(`task.sync.${kind}`, { n }));

/** What waits for the decision of this account. Each task is a function, because the language can change. */
export async function loadSyncTasks() {
  const all = live.session.admin && !isGuest() ? await get('/v1/syncs') : [];
  return all
    .filter((x) => mayDecide(x) && x.entries.length > 0)
    .map((x) => () => ({
      href: '#/syncs',
      icon: 'admin',
      text: t('task.sync', { what: list(waitingIn(x)) }),
      note: `${x.name} · ${x.account}`,
    }));
}

/** `cache` keeps what was read until the next block, because the node audits reads of rows. */
async function loadSyncs(cache) {
  const syncs = await get('/v1/syncs');
  const height = live.mesh?.height;
  if (!cache.read || cache.height !== height) Object.assign(cache, { height, read: new Map() });
  const once = async (id, load) => {
    const { read } = cache;
    if (!read.has(id)) read.set(id, await load());
    return read.get(id);
  };
  const entries = syncs.flatMap((x) => x.entries);
  const tableOf = entries.length > 0 && (await once('tables', loadTables));
  await Promise.all(
    entries
      .filter((x) => x.row)
      .map(async (x) => {
        x.theirs = await once(JSON.stringify([x.table, x.version, x.row]), () => loadTheirs(tableOf(x.table), x));
      }),
  );
  return { syncs, tableOf };
}

export function Syncs() {
  const cache = useRef({}).current;
  useEvent('erase', () => delete cache.read);
  const loaded = useLoad(() => loadSyncs(cache));
  useEvent('mesh', loaded.retry); // reports cause no block
  return html`
    <${AdminPage} tab="syncs">
      <${Loaded} from=${loaded}>${({ syncs, tableOf }) => html`
        ${syncs.length === 0 && html`<${Card}><${Empty} hint=${t('syncs.hint')}>${t('syncs.none')}<//><//>`}
        ${syncs.map((x) => html`<${Sync} of=${x} tableOf=${tableOf} />`)}`}
      <//>
    <//>`;
}
