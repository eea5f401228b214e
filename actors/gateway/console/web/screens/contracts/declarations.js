// The tables and actions of a contract in force, and who may use them.
import { get } from '../../api.js';
import { list, t } from '../../format.js';
import { runJob } from '../../jobs.js';
import { Badge, Card, Facts, Problem, Table } from '../../parts/basics.js';
import { rightsInForce } from '../../parts/rights.js';
import { choiceOf, isEncrypted, isolated, labelOf, Name, titleOf, typeOf } from '../../parts/values.js';
import { to } from '../../routes.js';
import { html, useLayoutEffect, useState } from '../../ui.js';

const rightsByDigest = new Map();

/**
 * The job `diff` reads the rights from the source. The declarations of a built-in contract would mislead:
 * they give most actions to anyone, and leave the real check to the program.
 */
export async function loadRights({ contract, digest, builtin }) {
  if (builtin) return [];
  if (!rightsByDigest.has(digest)) {
    const present = await get(`/v1/contracts/${contract}`);
    rightsByDigest.set(present.digest, (await runJob('diff', { before: '', after: present.source })).after);
  }
  return rightsByDigest.get(digest); // undefined if it was just replaced; the screen then loads the new version
}

function Content({ table, name }) {
  const { kind, choices, optional } = typeOf(table.fields[name]);
  const marks = {
    key: table.key.includes(name),
    optional,
    encrypted: isEncrypted(table.fields[name]),
    personal: table.personal?.includes(name),
  };
  return html`
    ${
      choices
        ? html`<${Name}>${list(
            choices.map((choice) => isolated(choiceOf(table, name, choice))),
            'narrow',
          )}<//>`
        : t(['list', 'datetime'].includes(kind) ? `contract.type.${kind}` : `type.${kind}`)
    }
    ${Object.keys(marks)
      .filter((mark) => marks[mark])
      .map((mark) => html` <${Badge}>${t(`contract.field.${mark}`)}<//>`)}`;
}

/** The label, followed by the name that programs use. */
const Title = ({ owner, name }) =>
  html`<${Name}>${titleOf(owner, name)}<//> ${titleOf(owner, name) !== name && html`<code class="muted">${name}</code>`}`;

const TableCard = ({ table, rights }) => html`
  <${Card} title=${html`<${Title} owner=${table} name=${table.table} />`} actions=${html`
    <${Badge}>${t(`contract.reads.${table.all_rows ? 'all' : table.readable ? 'some' : 'none'}`)}<//>
    ${table.readable && html`<a href=${to(['table', table.table])}>${t('contract.open_table')}</a>`}`}>
    ${rights.length > 0 && html`<div class="grantees"><${Facts} of=${rights} /></div>`}
    <details>
      <summary>${t('contract.fields', { n: Object.keys(table.fields).length })}</summary>
      <${Table} rows=${Object.keys(table.fields)} columns=${[
        [t('contract.field'), (name) => html`<${Name}>${labelOf(table, name)}<//>`, 'wrapped'],
        [t('contract.field.name'), (name) => html`<code>${name}</code>`],
        [t('contract.field.type'), (name) => html`<${Content} table=${table} name=${name} />`, 'wrapped'],
      ]} />
    </details>
  <//>`;

function DeclaredAction({ action, rights }) {
  const params = Object.keys(action.params).map((name) => isolated(labelOf(action, name)));
  return html`
    <div class="change commands">
      <h3><${Title} owner=${action} name=${action.action} /></h3>
      ${action.doc && html`<p class="muted"><${Name}>${action.doc}<//></p>`}
      <${Facts} of=${[...rights, params.length > 0 && [t('contract.params'), html`<${Name}>${list(params, 'narrow')}<//>`]]} />
    </div>`;
}

const builtinActions = ({ contract, actions }) => html`
  <${Facts} of=${actions.map(({ action }) => [html`<code>${action}</code>`, titleOf({ contract, action })])} />`;

/** `tables` are those that the node describes to this account. The source has all, but we do not show the others. */
export function Declarations({ contract, tables, parties }) {
  const [{ declared, error }, setState] = useState({});
  const load = () =>
    loadRights(contract).then(
      (found) => setState({ declared: found }),
      (failure) => setState({ error: failure }),
    );
  useLayoutEffect(() => void load(), []);
  if (!declared && !error) return html`<p class="loading" aria-busy="true">${t('loading')}</p>`;

  const hasActions = contract.actions.length > 0;
  function rightsOf(kind, name) {
    const owner = declared?.find((each) => each[kind] === name);
    return owner ? rightsInForce(owner, parties, hasActions) : [];
  }
  const otherTables = contract.tables.length - tables.length;
  return html`
    <div class="cards declared">
      ${error && html`<${Problem} error=${error} retry=${load}>${t('contract.no_rights')}<//>`}
      ${tables.map((table) => html`<${TableCard} table=${table} rights=${rightsOf('table', table.table)} />`)}
      ${otherTables > 0 && html`<p class="muted">${t('contract.other_tables', { n: otherTables })}</p>`}
      ${
        hasActions &&
        html`
        <${Card} title=${t('call')}>
          ${
            contract.builtin
              ? builtinActions(contract)
              : html`
            ${contract.actions.map((action) => html`<${DeclaredAction} action=${action} rights=${rightsOf('action', action.action)} />`)}
            <footer class="muted">${t('contract.actions.about')}</footer>`
          }
        <//>`
      }
    </div>`;
}
