// The parties that nodes host, and the lists that would change them (contracts/parties.md). Parts of Mesh and of Proposals.
import { number, t } from '../format.js';
import { limitsOf, Name } from '../parts/admin.js';
import { Badge, Card, Facts, Line, Table, withCode } from '../parts/basics.js';
import { to } from '../routes.js';
import { html } from '../ui.js';

const tones = { active: 'good', suspended: 'bad' };
const PartyState = ({ of }) => html`<${Badge} tone=${tones[of.state]}>${t(`party.state.${of.state}`)}<//>`;
const linkTo = (name, title) => html`<a href=${to(['partner', name])} title=${title} translate=${false}>${name}</a>`;

/** `parties` can include those with a node, which are left out. */
export function HostedParties({ parties }) {
  const hosted = parties.filter((x) => x.host);
  const byHost = [...Map.groupBy(hosted, (x) => x.host)].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
  return (
    hosted.length > 0 &&
    html`
    <${Card} title=${t('parties.hosted')} actions=${html`<${Badge}>${number(hosted.length)}<//>`}>
      <div class="hosts">
        ${byHost.map(
          ([host, own]) => html`
          <div key=${host}>
            <p><b translate=${false}>${host}</b> ${own.some((x) => x.state === 'suspended') && html`<${PartyState} of=${{ state: 'suspended' }} />`}</p>
            <p class="names">${own.map((x) => linkTo(x.party, x.display_name))}</p>
          </div>`,
        )}
      </div>
    <//>`
  );
}

export const PartyFacts = ({ of: x }) => html`
  <${Card} title=${t('party')}>
    <${Facts} of=${[
      [t('state'), html`<${PartyState} of=${x} />`],
      [t('membership.tier'), html`<code>${x.tier}</code>`],
      x.host && [t('party.host'), linkTo(x.host)],
      x.host && [t('account.limits'), limitsOf(x)],
      x.key && [t('account.key'), html`<code>${x.key}</code>`],
    ]} />
    ${x.state === 'suspended' && html`<footer class="muted">${t('party.suspended')}</footer>`}
  <//>`;

/** `changes`, `quorum` and `complete` are those of /v1/parties. */
export const OpenLists = ({ changes, quorum, complete }) =>
  changes.length > 0 &&
  html`
  <${Card} title=${t('parties.open')}>
    ${changes.map(
      (x) => html`
      <${Line} href=${to(['membership', 'set_parties', x.list])} note=${html`<${Name}>${x.parties.map((entry) => entry.name).join(', ')}<//>`}
        end=${html`<${Badge} tone="warn">${t('votes.of', { n: x.votes.length, needed: quorum })}<//>`}>
        ${t('parties.change', { n: x.parties.length })}
      <//>`,
    )}
    <footer class="muted">${!complete && t('only_first', { n: changes.length })} ${withCode(t('parties.vote'))}</footer>
  <//>`;

/** What each of the `entries` of a list would change about the present `parties`. */
export function ListEntries({ entries, parties }) {
  const present = new Map(parties.map((x) => [x.party, x]));
  const changed = (field) => (entry) => {
    const before = present.get(entry.name)?.[field];
    if (!entry[field] || entry[field] === before) return html`<code class="muted">${before}</code>`;
    return html`${before && html`<code>${before}</code> → `}<b><code>${entry[field]}</code></b>`;
  };
  const kindOf = (x) => (x.leave ? (x.force ? 'forced' : 'leaves') : present.has(x.name) ? 'changes' : 'new');
  return html`
    <${Table} rows=${entries} columns=${[
      [t('party'), (x) => html`<${Name}>${x.name}<//>`],
      [
        t('effect'),
        (x) => html`<${Badge} tone=${x.leave ? 'bad' : present.has(x.name) ? 'warn' : 'good'}>${t(`party.entry.${kindOf(x)}`)}<//>`,
      ],
      [t('membership.tier'), changed('tier')],
      [t('party.host'), changed('host')],
      ...(entries.some((x) => x.key) ? [[t('account.key'), changed('key'), 'wrapped']] : []),
    ]} />`;
}
