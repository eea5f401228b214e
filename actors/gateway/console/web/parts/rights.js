// Who may do what under a contract, and what a proposal would change, in plain words. The job `diff` has the rights before and after.
import { clauses, list, shortList, t } from '../format.js';
import { html } from '../ui.js';
import { Badge, Card, Facts } from './basics.js';
import { isolated, labelOf, Name, titleOf } from './values.js';

const tiers = ['level1', 'level2', 'level3', 'service'];
const nameOf = (owner) => owner.table ?? owner.action;
const idOf = ({ right, field }) => `${right} ${field}`;
const find = (owner, right) => owner?.rights.find((x) => idOf(x) === idOf(right))?.grantees;
const isSame = (a, b) => String(a?.map((x) => JSON.stringify(x)).sort()) === String(b?.map((x) => JSON.stringify(x)).sort());

/** Names at most `maxNames` parties, and counts the others. */
function granteeText({ kind, name, role, parties: owners }, owner, parties, maxNames) {
  const members = kind === 'tier' ? parties.filter((x) => x.tier === name).map((x) => x.party) : [...new Set(Object.values(owners ?? {}))];
  const who = t(`grantee.${kind}`, { name: kind === 'party_in' ? isolated(labelOf(owner, name)) : name });
  const named = members.length > 0 ? t('grantee.members', { who, names: shortList(members, maxNames) }) : who;
  return role ? t(role === 'admin' ? 'grantee.admins' : 'grantee.role', { who: named, role }) : named;
}

/** A field without an entry is neither hidden nor encrypted. */
const granteesText = (grantees, { right }, owner, parties) =>
  !grantees ? t(`grantee.unlimited.${right}`) : clauses(grantees.map((x) => granteeText(x, owner, parties))) || t('diff.no_one');

/** If all tiers have a right under the same role, one entry says so. */
function withTiersJoined(grantees) {
  const isEverywhere = ({ role }) =>
    tiers.every((tier) => grantees.some((each) => each.kind === 'tier' && each.name === tier && each.role === role));
  return grantees.map((grantee) => (grantee.kind === 'tier' && isEverywhere(grantee) ? { kind: 'anyone', role: grantee.role } : grantee));
}

/** For Facts: the rights on a table or an action. Those with the same grantees share a line. */
export function rightsInForce(owner, parties, hasActions) {
  const maxNames = 8;
  function textsOf({ right, grantees }) {
    if (grantees.length > 0)
      return [...new Set(withTiersJoined(grantees).map((grantee) => granteeText(grantee, owner, parties, maxNames)))];
    return [t(hasActions && !['call', 'decrypt'].includes(right) ? 'contract.only_actions' : 'diff.no_one')];
  }
  const lines = (texts) => texts.map((text) => html`<p><${Name}>${text}<//></p>`);
  return Array.from(Map.groupBy(owner.rights, (right) => JSON.stringify(textsOf(right))).values(), (rights) => [
    lines(rights.map(({ right, field }) => t(`may.${right}`, { name: isolated(labelOf(owner, field)) }))),
    lines(textsOf(rights[0])),
  ]);
}

/** Whether the grantee `wide` includes `narrow`, whatever parties and rows there are. */
const includes = (wide, narrow) =>
  (!wide.role || wide.role === narrow.role) &&
  (wide.kind === 'anyone' ? narrow.kind !== 'contract' : isSame([{ ...wide, role: '' }], [{ ...narrow, role: '' }]));

/** Those of `grantees` whom `others` do not include. */
function beyond(grantees, others, owner, parties) {
  if (!grantees || !others) return others && t('grantee.unlimited.hide');
  return clauses(grantees.filter((x) => !others.some((other) => includes(other, x))).map((x) => granteeText(x, owner, parties)));
}

/** All rights of a new table or action. Otherwise who may read, the new fields, and the rights that change. */
function linesOf(owner, earlier, parties) {
  const dropped = earlier?.rights.filter((x) => !find(owner, x) && owner.fields.includes(x.field)) ?? [];
  const lines = [...owner.rights, ...dropped].flatMap((x) => {
    const [old, next] = [find(earlier, x), find(owner, x)];
    const stays = earlier ? isSame(old, next) : x.right === 'distribute' && next.length === 0;
    if (stays && x.right !== 'read') return [];
    const existed = earlier && (!x.field || earlier.fields.includes(x.field));
    const gains = existed && beyond(next, old, owner, parties);
    return {
      label: t(`may.${x.right}`, { name: isolated(labelOf(owner, x.field)) }),
      text: granteesText(next, x, owner, parties),
      stays,
      gains,
      loses: existed && beyond(old, next, earlier, parties),
      needsKeys: gains && next && x.right === 'decrypt',
    };
  });
  const added = (earlier?.fields ? owner.fields : [])
    .filter((field) => !earlier.fields.includes(field))
    .map((field) =>
      t(find(owner, { right: 'decrypt', field }) ? 'may.field.encrypted' : 'may.field.clear', { name: isolated(labelOf(owner, field)) }),
    );
  return added.length > 0 ? [{ label: t('may.fields'), text: list(added) }, ...lines] : lines;
}

function Grantees({ text, stays, gains, loses, needsKeys }) {
  if (!gains && !loses) return html`<${Name}>${text}<//> ${stays && html`<${Badge}>${t('may.stays')}<//>`}`;
  return html`
    ${gains && html`<p><${Badge} tone="warn">${t('may.gains')}<//> <${Name}>${gains}<//></p>`}
    ${loses && html`<p><${Badge} tone="bad">${t('may.loses')}<//> <${Name}>${loses}<//></p>`}
    ${text !== gains && html`<small>${t('may.then')} <${Name}>${text}<//></small>`}
    ${needsKeys && html`<small>${t('may.keys')}</small>`}`;
}

export function Rights({ before, after, differences, parties }) {
  const counterpart = (all, owner) => all.find((x) => nameOf(x) === nameOf(owner));
  const parts = [
    ...after
      .map((owner) => [owner, counterpart(before, owner)])
      .map(([owner, earlier]) => ({ owner, change: earlier ? 'changed' : 'added', lines: linesOf(owner, earlier, parties) }))
      .filter((x) => x.lines.some((line) => !line.stays) || differences.some(({ subject }) => subject === `table ${x.owner.table}`)),
    ...before.filter((owner) => !counterpart(after, owner)).map((owner) => ({ owner, change: 'removed', lines: [] })),
  ];
  // Tables with the same rights are listed together.
  const groups = [...Map.groupBy(parts, (x) => JSON.stringify([Boolean(x.owner.table), x.change, x.lines])).values()];
  const title = ({ labels, ...owner }) =>
    labels[''] ? `${isolated(titleOf({ ...owner, label: labels[''] }))} (${nameOf(owner)})` : nameOf(owner);
  return html`
    <${Card} title=${t(before.length ? 'may.changes' : 'may')}>
      ${parts.every((x) => x.change === 'changed' && x.lines.every((line) => line.stays !== false)) && html`<p class="padded">${t('may.same')}</p>`}
      ${groups.map(
        ([{ owner, change, lines }], i) => html`
        <div class="change commands rights">
          <h3>
            ${before.length > 0 && html`<${Badge} tone=${{ added: 'good', removed: 'bad', changed: 'warn' }[change]}>${t(`diff.${change}`)}<//>`}
            ${' '}${t(owner.table ? 'table' : 'may.action')} <${Name}>${list(groups[i].map((x) => title(x.owner)))}<//>
          </h3>
          ${lines.length > 0 && html`<${Facts} of=${lines.map((x) => [html`<${Name}>${x.label}<//>`, html`<${Grantees} ...${x} />`])} />`}
        </div>`,
      )}
      ${after.some((x) => x.action) && html`<footer class="muted">${t('may.actions')}</footer>`}
    <//>`;
}
