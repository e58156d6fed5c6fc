// For the other packages of grp. Nothing here is guaranteed to stay.
export { flags, type Frame, frameHeaderBytes, FrameReader, frameTypes, preface, settings } from './http2/frames.ts';
export { literalHeader } from './http2/headers.ts';
