// What an action has returned to its author. It has no declared type.
import { t } from '../format.js';
import { html } from '../ui.js';
import { Structure } from './values.js';

export const hasReturned = (receipt) => 'returned' in receipt || Boolean(receipt.returned_erased);

export const Returned = ({ receipt }) => html`
  <div class="returned structure" tabindex="0">
    ${receipt.returned_erased ? html`<i class="muted">${t('change.erased')}</i>` : html`<${Structure} of=${receipt.returned} />`}
  </div>`;
