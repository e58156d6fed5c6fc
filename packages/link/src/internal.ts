// For other packages of grp. These names can change in any release.
export { probeDatagram } from './sealed.ts';
export { LinkDriver } from './links.ts';
