// The dialog through which every operation is sent, and the message after it.
import { get, newOperationId, perform } from '../api.js';
import { t } from '../format.js';
import { announce, isReadOnly, live, useEvent, useLoad } from '../live.js';
import { toOperation } from '../routes.js';
import { html, useLayoutEffect, useRef, useState } from '../ui.js';
import { Card, Problem, withCode } from './basics.js';
import { Icon } from './icons.js';
import { hasReturned, loadRefusalLabel, Returned, typeOf } from './values.js';

const contractPauseMs = 30000;

/** As is_signed_by_keyed_parties in contracts/model/mesh_facts.hpp. The screen explains it with MustSign. */
const partyMustSign = (call = '') => live.session.must_sign && /^(mesh|settlement)\./.test(call);

/**
 * A button that opens the dialog. The dialog keeps what the user saw at that moment.
 * - `call`: "contract.action"; `about`: what it will do; `signed`: the contract needs a signature
 * - `Form`: optional inputs, a component with {values, set(name, value), error, field}
 * - `fieldAt(error)`: optional; the `field` at which the form shows this error
 * - `args(values)`: the arguments of the operation, a list of them for several operations, or null while there is nothing to send
 * - `operation(arguments, id)`: optional; makes a transaction from the result of `args`
 * - `request()`: in place of `call` and `args`, for a request that is no operation. It must be safe to repeat
 */
export const Action = ({ primary, ...action }) =>
  !isReadOnly() &&
  !partyMustSign(action.call) &&
  html`
  <button class=${primary ? 'primary' : null} onClick=${() => announce('action', action)}>${action.label}</button>`;

/** `param` is [contract, action, parameter], whose declaration limits the length. */
export function TextInput({ label, param: [contract, action, name], onText, ...rest }) {
  const { data } = useLoad(() => get(`/v1/contracts/${contract}`), undefined, contractPauseMs);
  const { max } = typeOf(data?.actions.find((x) => x.action === action).params[name]);
  return html`
    <label>${label}<textarea rows="3" maxlength=${max} ...${rest} onInput=${(event) => onText(event.target.value.trim() || undefined)} /></label>`;
}

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function Command({ contract, action, given }) {
  const line =
    `tally call ${contract} ${action} --json ${quoted(JSON.stringify(given))} ` +
    `--url ${quoted(location.origin)} --sign-with ${live.session.name}.key`;
  const command = given && html`<pre tabindex="0">${line}</pre>`;
  return html`
    <p>${withCode(t('action.signed'))}</p>
    ${live.session.admin ? command : command && html`<details><summary>${t('detail')}</summary>${command}</details>`}`;
}

function Dialog({ label, about, call, signed, Form, args, fieldAt, operation, request, close }) {
  const dialog = useRef();
  // The mesh executes an id once, however often it is sent.
  const attempt = useRef({ ids: new Map() }).current;
  const [values, setValues] = useState({});
  const [{ busy, error, undecided }, setState] = useState({});
  const [contract, action] = call?.split('.') ?? [];
  const given = request ? {} : args(values);
  const field = error && fieldAt?.(error);
  useLayoutEffect(() => dialog.current.showModal(), []);

  async function submit(event) {
    event.preventDefault();
    if (attempt.running || signed) return;
    attempt.running = true;
    setState({ busy: true });
    let key;
    try {
      await request?.();
      for (const each of request ? [] : [given].flat()) {
        key = JSON.stringify(each);
        if (!attempt.ids.has(key)) attempt.ids.set(key, newOperationId());
        const id = attempt.ids.get(key);
        announce('performed', await perform({ id, ...(operation?.(each, id) ?? { contract, action, arguments: each }) }));
      }
      dialog.current?.close();
    } catch (failure) {
      failure.label = await loadRefusalLabel(contract, failure);
      if (!dialog.current) return announce('failed', failure); // it was closed meanwhile
      // Only a receipt uses up the id. Without one, an earlier attempt may still be executed.
      const hasReceipt = failure.status === 200;
      if (hasReceipt) attempt.ids.delete(key);
      attempt.running = false;
      setState({ error: failure, undecided: !hasReceipt && (undecided || !failure.status || failure.status >= 500) });
    }
  }

  // The second half of a double click must not confirm a dialog that the first half has opened.
  const ignoreRepeated = (event) => event.detail > 1 && event.preventDefault();
  return html`
    <dialog ref=${dialog} aria-label=${label} onClose=${close}>
      <form onSubmit=${submit}>
        <h2>${label}</h2>
        <p>${about}</p>
        ${
          Form &&
          html`
          <fieldset disabled=${busy || undecided}>
            <${Form} values=${values} error=${error} field=${field} set=${(name, value) => setValues((old) => ({ ...old, [name]: value }))} />
          </fieldset>`
        }
        ${signed && html`<${Command} contract=${contract} action=${action} given=${given} />`}
        ${error && !field && html`<${Problem} error=${error} />`}
        ${undecided && html`<p>${t('action.undecided')}</p>`}
        <div class="actions">
          <button type="button" onClick=${() => dialog.current.close()}>${t(signed || busy || undecided ? 'close' : 'cancel')}</button>
          ${
            !signed &&
            html`
            <button class="primary" disabled=${busy || !given} onClick=${ignoreRepeated}>${busy ? t('action.busy') : label}</button>`
          }
        </div>
      </form>
    </dialog>`;
}

export function Actions() {
  const [action, setAction] = useState();
  const [receipt, setReceipt] = useState();
  const [failure, setFailure] = useState();
  useEvent('failed', (event) => setFailure(event.detail));
  useEvent('action', (event) => {
    setReceipt();
    setAction(event.detail);
  });
  useEvent('performed', (event) => setReceipt(event.detail));
  // What was returned can have been erased.
  useEvent(
    'erase',
    () =>
      receipt &&
      hasReturned(receipt) &&
      get(`/v1/operations/${receipt.id}`)
        .catch(() => undefined)
        .then((stored) => setReceipt((shown) => (shown === receipt ? stored : shown))),
  );
  useEvent('hashchange', () => {
    setAction();
    setReceipt();
  });
  return html`
    ${action && html`<${Dialog} ...${action} close=${() => setAction()} />`}
    <div class="toast" role="status">
      ${failure && html`<${Problem} error=${failure} /><button onClick=${() => setFailure()}>${t('close')}</button>`}
      ${receipt && hasReturned(receipt) && html`<${Card} title=${t('operation.returned')}><${Returned} receipt=${receipt} /><//>`}
      ${
        receipt &&
        html`
        <div class="notice good">
          <${Icon} name="good" />${t('action.done', receipt)}
          <a href=${toOperation(receipt.id)}>${t('receipt')}</a>
          <button class="quiet" onClick=${() => setReceipt()}>${t('close')}</button>
        </div>`
      }
    </div>`;
}
