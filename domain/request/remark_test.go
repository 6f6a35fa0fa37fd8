package request_test

import "testing"

func TestReasonForKeepingIsNoRemark(t *testing.T) {
	const reason = "we need it; ask ben"
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		r, err := w.desk.Keep(t.Context(), desk, guest105, reason)
		if err != nil || r.Wait.Why != reason || r.Wait.Remark != "" {
			t.Errorf("got %+v, %v", r.Wait, err)
		}
	})
}
