// For other packages of grp. These names can change in any release.
// They are apart from internal.ts, so that only a program that reads text loads the library that decodes it.
export { decodeText, TextLines, type TextLine } from './decoding.ts';
export { TokenFile } from './edge/token-file.ts';
