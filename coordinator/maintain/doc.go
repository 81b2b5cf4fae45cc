// Package maintain decides what a rolling maintenance does next. It is pure: Next turns a maintenance and facts into a
// Decision, which the leader carries out. All progress is in the record, so the next leader goes on from there.
//
// Hosts go in waves. One ordinary plan drains a wave. Then each host gets an order, whose ID is recorded before the
// host hears of it. The host decides once for each ID whether the command runs, so the order can be repeated freely.
// A host that is back and healthy is uncordoned, a second plan brings its workloads back if that was asked for, and the
// next wave begins.
package maintain
