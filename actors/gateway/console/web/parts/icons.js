// Icons on a grid of 20 by 20. They only decorate: a word always says the same.
import { html } from '../ui.js';

const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
const ring = circle(10, 10, 8);
const paths = {
  overview: 'M3 3h14v4H3zM3 10h6v7H3zM12 10h5v7h-5z',
  copies: 'M4 5a6 2.5 0 1 0 12 0a6 2.5 0 1 0-12 0v10a6 2.5 0 0 0 12 0V5M4 10a6 2.5 0 0 0 12 0',
  mesh: `${circle(10, 4, 2)}${circle(4, 15, 2)}${circle(16, 15, 2)}M9 6l-4 7M11 6l4 7M6 15h8`,
  find: `${circle(9, 9, 5.5)}M13 13l4 4`,
  deliveries: 'M3 11l2-7h10l2 7v5H3zM3 11h4l1 2h4l1-2h4',
  business: 'M3 3v14h14M7 14v-4M11 14V5M15 14V8',
  statements: 'M4 3h12v14H4zM7 7h6M7 10h6M7 13h3',
  discrepancies: 'M3 7h14M3 13h14M13 3L7 17',
  compare: 'M2.5 4h6v12h-6zM11.5 4h6v12h-6zM5 8h1M5 12h1M14 8h1M14 12h1',
  contracts: 'M4 2.5h8l4 4v11H4zM12 2.5v4h4M7 12l2 2 4-4',
  upload: 'M10 13V3M6 7l4-4 4 4M3 12v5h14v-5',
  hidden: 'M2 10q8-10 16 0q-8 10-16 0M4 17L16 3',
  encrypted: 'M4 9h12v8H4zM7 9V6a3 3 0 0 1 6 0v3',
  audit: `M2 10q8-10 16 0q-8 10-16 0${circle(10, 10, 2)}`,
  admin: 'M10 2.5l6.5 2.5v5c0 3.5-2.5 6.5-6.5 7.5-4-1-6.5-4-6.5-7.5V5zM7.5 10l2 2 3-4',
  good: `${ring}M6.5 10l2.5 2.5 4.5-5`,
  warn: 'M10 2.5l8 14H2zM10 8v3.5M10 14v.1',
  bad: `${ring}M7 7l6 6M13 7l-6 6`,
  plain: `${ring}M10 9.5V14M10 6.5v.1`,
};

export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 20 20" aria-hidden="true"><path d=${paths[name]} /></svg>`;

/** A bar that fills `share`, from 0 to 1, of its width. */
export const Bar = ({ share, tone }) => html`
  <svg class="bar ${tone}" aria-hidden="true"><rect width="${100 * share}%" height="100%" rx="3" /></svg>`;
