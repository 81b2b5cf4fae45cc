// Package evidence derives what the record proves about a migration: who owned the tree when, by which log entries, and
// what the hosts had reported at each. It also lists what remains unproven. It is pure and only reads a
// record.Migration. Start with Of.
package evidence
