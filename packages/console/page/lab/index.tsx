import type { JSX } from 'preact';
import type { Route } from '../../src/route.ts';
import type { Theme } from '../browser.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './lab.css';
import { LabPage } from './lab-page.tsx';
import { createSimulator } from './simulator.ts';
import { LabStore, type Recorded } from './store.ts';

/** The lab, made when it is opened for the first time: it brings the simulator with it. */
export interface Lab {
  readonly show: (theme: Theme) => JSX.Element;
  readonly open: (route: Route & { readonly page: 'lab' }) => void;
}

/** @param recorded gives the recordings of a live cluster */
export async function createLab(route: Route & { readonly page: 'lab' }, recorded?: Recorded): Promise<Lab> {
  const simulator = createSimulator();
  const catalogue = await simulator({ type: 'catalogue' });
  const store = new LabStore({ route, catalogue, simulator, recorded });
  return { show: (theme) => <LabPage store={store} theme={theme} />, open: (next) => store.open(next) };
}
