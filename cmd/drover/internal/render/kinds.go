package render

import "drover/coordinator/api"

// KindWord returns the word that output and help use for a kind of object of the API.
func KindWord[K ~string](kind K) string {
	switch api.Kind(kind) {
	case api.KindWorkload:
		return "service"
	case api.KindMigration:
		return "move"
	}
	return string(kind)
}
