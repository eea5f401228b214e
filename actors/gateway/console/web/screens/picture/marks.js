// The small symbols of the picture, on a grid of 16 by 16. Each state has a shape of its own, so none depends on colour.
import { html } from '../../ui.js';

const outlines = {
  database: 'M2.5 3.5c0-2.8 11-2.8 11 0v9c0 2.8-11 2.8-11 0z',
  file: 'M3 1.5h6.5L13 5v9.5H3z',
};
const details = {
  database: 'M2.5 3.5c0 2.8 11 2.8 11 0M2.5 8c0 2.8 11 2.8 11 0',
  file: 'M5.5 8h5M5.5 11h5',
};
const signs = {
  differing: 'M5.7 5.7l4.6 4.6M10.3 5.7l-4.6 4.6',
  waiting: 'M8 4.5v4M8 11.4v.1',
  unknown: 'M6 6.2c0-2.4 4-2.4 4 0 0 1.4-2 1.3-2 2.8M8 11.6v.1',
  behind: 'M7.5 5v3.6l2.6 1.6',
};
const arrows = { sends: 'M8 4.5v7M5.7 6.7L8 4.4l2.3 2.3', receives: 'M8 4.5v7M5.7 9.3L8 11.6l2.3-2.3' };

/** With `isDirected`, a copy that is in sync has arrows for what it `sends` and `receives`. */
export function CopyMark({ of: copy, isDirected }) {
  const shape = copy.kind === 'database' ? 'database' : 'file';
  const directions =
    isDirected &&
    Object.keys(arrows)
      .filter((name) => copy[name])
      .map((name) => arrows[name])
      .join('');
  return html`
    <svg class="mark ${signs[copy.state] ? 'solid' : 'soft'}" viewBox="0 0 16 16" aria-hidden="true">
      <path d=${outlines[shape]} /><path d=${signs[copy.state] ?? (directions || details[shape])} />
    </svg>`;
}

/** A party is a dot. Under a contract, its upper half says what it may write, and its lower half what it may read. */
export const PartyMark = ({ role }) => html`
  <svg class="mark party" viewBox="0 0 16 16" aria-hidden="true">
    ${
      !role
        ? html`<circle cx="8" cy="8" r="3.6" />`
        : role.write === 'none' && role.read === 'none'
          ? html`<path class="outside" d="M5.5 8h5" />`
          : html`<path class=${role.write} d="M3 6.7L8 1.7l5 5z" /><path class=${role.read} d="M3 9.3l5 5 5-5z" />`
    }
  </svg>`;

export const CutMark = () => html`
  <svg class="mark solid bad" viewBox="0 0 16 16" aria-hidden="true"><circle cx="8" cy="8" r="6.5" /><path d=${signs.differing} /></svg>`;
