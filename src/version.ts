// The package version, as used in status, INFO and the data directory. test/tidy checks that it matches
// package.json.

/** The version of this package. */
export const version = '0.1.0'
