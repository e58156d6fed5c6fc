// Exports for grp's other packages. They can change in any release.
export { flags, type Frame, frameHeaderBytes, FrameReader, frameTypes, preface, settings } from './http2/frames.ts';
export { literalHeader } from './http2/headers.ts';
