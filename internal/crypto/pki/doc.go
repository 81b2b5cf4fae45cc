// Package pki implements the cluster's SSH certificate authority, its host and user certificates, the identity that a
// daemon stores on disk, and join tokens.
//
// It opens no connections and keeps no list of issued certificates. The coordinators' record decides who may join, and
// transfer/link authorizes each channel. Start with Principal.
package pki
