// The accounts of the own party with their roles and scopes. administration.cpp limits what a session can change.
import { Failure, get } from '../api.js';
import { list, t } from '../format.js';
import { isGuest, live, useEvent, useLoad } from '../live.js';
import { Action } from '../parts/action.js';
import { AdminPage, atThisNode, limitsOf, MustSign, Name, SetDisplayName, Shell } from '../parts/admin.js';
import { Badge, Card, Facts, Loaded, Page, Table, withCode } from '../parts/basics.js';
import { Credentials } from '../parts/credentials.js';
import { DisplayName } from '../parts/party.js';
import { to } from '../routes.js';
import { html, useRef } from '../ui.js';

const wordsIn = (text = '') => text.split(/[\s,，、]+/).filter(Boolean);
const rolesIn = ({ roles, auditor }) => [...new Set([...wordsIn(roles), auditor && 'auditor'])].filter(Boolean);
/** The ticked scopes, for each of the named contracts. A session cannot grant others. */
const grantable = ['write', 'decrypt'];
function scopesIn(values, kinds = grantable.filter((kind) => values[kind])) {
  const contracts = wordsIn(values.contracts);
  return kinds.flatMap((kind) => (contracts.length > 0 ? contracts.map((contract) => `${kind}:${contract}`) : [kind]));
}
const isName = (text) => /^[a-z][a-z0-9-]{0,63}$/.test(text);

async function loadAccounts() {
  const all = await get('/v1/accounts');
  return all.map((x) => ({ ...x, name: x.account.split('@')[0] }));
}

const State = ({ of }) => html`<${Badge} tone=${of.active ? 'good' : 'plain'}>${t(`account.active.${of.active}`)}<//>`;
const Roles = ({ of }) => html`
  <span class="badges">
    ${of.admin && html`<${Badge} tone="warn">${t('account.admin')}<//>`}
    ${of.roles.map((role) => html`<${Badge}><${Name}>${role}<//><//>`)}
    ${!of.admin && of.roles.length === 0 && html`<span class="muted">${t('account.none')}</span>`}
  </span>`;

// Whoever has one of these can erase or move money.
const isDangerous = (scope) => /^(settle|erase)/.test(scope);
const Scopes = ({ of }) => html`
  <span class="badges">
    ${
      of.admin
        ? html`<${Badge} tone="warn">${t('account.scopes.all')}<//>`
        : of.scopes.map((scope) => html`<${Badge} tone=${isDangerous(scope) ? 'warn' : 'plain'}><${Name}>${scope}<//><//>`)
    }
    ${of.scopes.length === 0 && html`<span class="muted">${t('account.none')}</span>`}
  </span>`;

const Input = ({ name, label, hint, set }) => html`
  <label>
    ${label}
    <input name=${name} autocomplete="off" autocapitalize="off" onInput=${(event) => set(name, event.target.value.trim())} />
    <small>${hint}</small>
  </label>`;

const Auditor = ({ set }) => html`
  <label class="choice"><input type="checkbox" name="auditor" onChange=${(event) => set('auditor', event.target.checked)} />${t('account.auditor')}</label>`;

const MoreScopes = ({ set }) => html`
  ${grantable.map(
    (kind) => html`
    <label class="choice"><input type="checkbox" name=${kind} onChange=${(event) => set(kind, event.target.checked)} />${t(`account.scope.${kind}`)}</label>`,
  )}
  <${Input} name="contracts" label=${t('account.contracts')} hint=${t('account.contracts.hint')} set=${set} />`;

const NewAccount = ({ set }) => html`
  <${Input} name="account" label=${t('account.name')} hint=${t('account.name.hint')} set=${set} />
  <${Input} name="roles" label=${t('account.roles.optional')} hint=${t('account.roles.hint')} set=${set} />
  <${Auditor} set=${set} />
  <${MoreScopes} set=${set} />`;

export function Accounts() {
  const loaded = useLoad(loadAccounts, (all) => all.map((x) => x.name));
  const added = useRef();
  useEvent('performed', () => added.current && (location.hash = to(['account', added.current])));
  function args({ account = '', ...values }) {
    added.current = account;
    const scopes = [...scopesIn(values, ['read']), ...scopesIn(values)];
    return [account, ...rolesIn(values)].every(isName) ? { name: account, roles: rolesIn(values), scopes } : null;
  }
  return html`
    <${AdminPage} tab="accounts" actions=${
      live.session.admin &&
      html`
      <${Action} primary label=${t('account.add')} about=${t('account.add.about', live.session)} call="mesh.add_account"
        signed=${isGuest()} Form=${NewAccount} args=${args} />`
    }>
      ${live.session.admin && html`<${MustSign} />`}
      <${Loaded} from=${loaded}>${(all) => html`
        <${Card}>
          <${Table} rows=${all} columns=${[
            [
              t('account'),
              (x) => html`<a href=${to(['account', x.name])} translate=${false}>${x.name}</a><${DisplayName} text=${x.display_name} />`,
            ],
            [t('account.roles'), (x) => html`<${Roles} of=${x} />`, 'wrapped'],
            [t('account.scopes'), (x) => html`<${Scopes} of=${x} />`, 'wrapped'],
            [t('state'), (x) => html`<${State} of=${x} />`],
            [t('account.limits'), limitsOf, 'wide'],
          ]} />
        <//>`}
      <//>
    <//>`;
}

const Kept = ({ names, mark, values, set }) =>
  names.map(
    (name) => html`
  <label class="choice">
    <input type="checkbox" checked=${!values[`${mark} ${name}`]} onChange=${(event) => set(`${mark} ${name}`, !event.target.checked)} />
    <${Name}>${name}<//>
  </label>`,
  );

/** Only differences are sent, so that the change of a colleague is not undone. */
function Changes({ of: x }) {
  const Form = ({ values, set }) => html`
    <${Kept} names=${x.roles} mark="role" values=${values} set=${set} />
    <${Input} name="roles" label=${t('account.roles.more')} hint=${t('account.roles.hint')} set=${set} />
    ${!x.roles.includes('auditor') && html`<${Auditor} set=${set} />`}
    <${Kept} names=${x.scopes} mark="scope" values=${values} set=${set} />
    <${MoreScopes} set=${set} />`;
  function rights(values) {
    const unticked = (mark, names) => names.filter((name) => values[`${mark} ${name}`]);
    const changes = {
      grant: rolesIn(values),
      revoke: unticked('role', x.roles),
      grant_scopes: scopesIn(values),
      revoke_scopes: unticked('scope', x.scopes),
    };
    return Object.values(changes).flat().length > 0 && changes.grant.every(isName) ? { name: x.name, ...changes } : null;
  }
  const toggle = x.active ? 'account.disable' : 'account.enable';
  return html`
    <${Action} label=${t(toggle)} about=${t(`${toggle}.about`, x)} call="mesh.change_account" signed=${isGuest()}
      args=${() => ({ name: x.name, active: !x.active })} />
    <${Action} label=${t('account.change')} about=${t('account.change.about', x)} call="mesh.change_account" signed=${isGuest()}
      Form=${Form} args=${rights} />`;
}

const Commands = ({ of: x }) => html`
  <${Card} title=${t('account.commands')}>
    <div class="change commands">
      <p>${withCode(t('account.token', x))}</p>
      <${Shell} line=${isGuest() ? `tally account token ${x.name} --url URL` : atThisNode(`account token ${x.name}`)} />
      <p class="muted">${withCode(t(x.admin ? 'account.protected' : 'account.others'))}</p>
    </div>
  <//>`;

export function Account({ parts: [name] }) {
  const { admin, home } = live.session;
  const loaded = useLoad(
    async () => (await loadAccounts()).find((x) => x.name === name) ?? Promise.reject(new Failure({ code: 'not_found' })),
  );
  return html`
    <${Page} title=${`${name}@${home}`} back=${['#/accounts', t('accounts')]}
      about=${loaded.data?.display_name && html`<${DisplayName} text=${loaded.data.display_name} />`}
      actions=${
        admin &&
        loaded.data &&
        html`
        <${SetDisplayName} account=${name} present=${loaded.data.display_name} />
        ${!loaded.data.admin && html`<${Changes} of=${loaded.data} />`}`
      }>
      ${admin && html`<${MustSign} />`}
      <${Loaded} from=${loaded}>${(x) => html`
        <${Card}>
          <${Facts} of=${[
            [t('state'), html`<${State} of=${x} />`],
            [t('account.roles'), html`<${Roles} of=${x} />`],
            [t('account.scopes'), html`<${Scopes} of=${x} />`],
            [t('account.limits'), limitsOf(x)],
            [t('account.key'), x.key ? html`<code>${x.key}</code>` : html`<span class="muted">${t('account.none')}</span>`],
            x.admitted.length > 0 && [t('account.admitted'), list(x.admitted)],
          ]} />
        <//>
        ${admin && !isGuest() && html`<${Credentials} of=${x} />`}
        ${admin && html`<${Commands} of=${x} />`}`}
      <//>
    <//>`;
}
