// Who could do what under a proposed contract, in plain words. The job `diff` has the rights before and after.
import { list, t } from '../format.js';
import { html } from '../ui.js';
import { Badge, Card, Facts } from './basics.js';
import { isolated, labelOf, Name, titleOf } from './values.js';

const nameOf = (owner) => owner.table ?? owner.action;
const idOf = ({ right, field }) => `${right} ${field}`;
const find = (owner, right) => owner?.rights.find((x) => idOf(x) === idOf(right))?.grantees;
const isSame = (a, b) => String(a?.map((x) => JSON.stringify(x)).sort()) === String(b?.map((x) => JSON.stringify(x)).sort());

function granteeText({ kind, name, role, nodes }, owner, mesh) {
  const members = kind === 'tier' ? mesh.nodes.filter((x) => x.tier === name).map((x) => x.node) : [...new Set(Object.values(nodes ?? {}))];
  const who = t(`grantee.${kind}`, { name: kind === 'node_in' ? isolated(labelOf(owner, name)) : name });
  const named = members.length > 0 ? t('grantee.members', { who, names: list(members) }) : who;
  return role ? t(role === 'admin' ? 'grantee.admins' : 'grantee.role', { who: named, role }) : named;
}

/** A field without an entry is neither hidden nor encrypted. */
const granteesText = (grantees, { right }, owner, mesh) => (!grantees ? t(`grantee.unlimited.${right}`)
  : grantees.map((x) => granteeText(x, owner, mesh)).join(t('grantee.separator')) || t('diff.no_one'));

/** All rights of a new table or action, and otherwise those that change. */
function linesOf(owner, earlier, mesh) {
  const dropped = earlier?.rights.filter((x) => !find(owner, x) && owner.fields.includes(x.field)) ?? [];
  return [...owner.rights, ...dropped]
    .filter((x) => (earlier ? !isSame(find(earlier, x), find(owner, x)) : x.right !== 'distribute' || x.grantees.length > 0))
    .map((x) => ({
      label: t(`may.${x.right}`, { name: isolated(labelOf(owner, x.field)) }),
      after: granteesText(find(owner, x), x, owner, mesh),
      before: earlier && (!x.field || earlier.fields.includes(x.field)) && granteesText(find(earlier, x), x, earlier, mesh),
    }));
}

export function Rights({ before, after, mesh }) {
  const counterpart = (all, owner) => all.find((x) => nameOf(x) === nameOf(owner));
  const parts = [
    ...after.map((owner) => [owner, counterpart(before, owner)])
      .map(([owner, earlier]) => ({ owner, change: earlier ? 'changed' : 'added', lines: linesOf(owner, earlier, mesh) }))
      .filter((x) => x.lines.length > 0),
    ...before.filter((owner) => !counterpart(after, owner)).map((owner) => ({ owner, change: 'removed', lines: [] })),
  ];
  // Tables with the same rights are listed together.
  const groups = [...Map.groupBy(parts, (x) => JSON.stringify([Boolean(x.owner.table), x.change, x.lines])).values()];
  const title = ({ labels, ...owner }) => (labels[''] ? `${isolated(titleOf({ ...owner, label: labels[''] }))} (${nameOf(owner)})` : nameOf(owner));
  return html`
    <${Card} title=${t(before.length ? 'may.changes' : 'may')}>
      ${groups.length === 0 && html`<p class="padded">${t('may.same')}</p>`}
      ${groups.map(([{ owner, change, lines }], i) => html`
        <div class="change commands rights">
          <h3>
            ${before.length > 0 && html`<${Badge} tone=${{ added: 'good', removed: 'bad', changed: 'warn' }[change]}>${t(`diff.${change}`)}<//>`}
            ${' '}${t(owner.table ? 'table' : 'may.action')} <${Name}>${list(groups[i].map((x) => title(x.owner)))}<//>
          </h3>
          ${lines.length > 0 && html`<${Facts} of=${lines.map((x) => [html`<${Name}>${x.label}<//>`,
            html`<${Name}>${x.after}<//>${x.before && html`<small>${t('may.before')} <${Name}>${x.before}<//></small>`}`])} />`}
        </div>`)}
      ${after.some((x) => x.action) && html`<footer class="muted">${t('may.actions')}</footer>`}
    <//>`;
}
