// The build turns this file into one that contains oclif, which loads in half the time: see `grp.bundles` in package.json.
export { Args, Command, Config, Flags, Help, run, settings } from '@oclif/core';
