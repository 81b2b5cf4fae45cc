// Package configs defines drover's configuration: one typed tree for each of the three programs (worker, coordinator,
// client), with defaults, validation and commented sample files.
//
// The environment (DROVER_ and the key in capitals, dots as underscores) overrides the file, and a flag overrides both.
// Nothing is guessed: an unknown key, a wrong type or an invalid value is an error that names the key and where the
// value was set. The samples explain each key, and a test checks that they equal the defaults.
//
// The package opens no connection and creates no directory. Start reading with Worker, then LoadWorker.
package configs
