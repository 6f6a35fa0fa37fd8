package attention

// RepairViews is the remedy for views that are damaged on disk. It names the package's paths.
const RepairViews = "Run sudo systemctl stop writ, then sudo writ store rebuild-views --config /etc/writ/writ.yaml, " +
	"then sudo systemctl start writ"

// OfDamagedViews is the entry of views with a file that can't be read.
func OfDamagedViews() Entry {
	return Entry{
		Kind: Background, Subject: "damaged views", Notify: IfLasting,
		Text: "The disk has damaged a file of the service's lists, so some can't be read", Remedy: RepairViews,
	}
}
