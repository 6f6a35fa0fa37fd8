package access_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
)

func TestLoginWithSecondFactor(t *testing.T) {
	t.Parallel()
	const otp = "cccccbhuinjdrtlkhvbgtgkdlfrrnhbdvekclbrjtiej"
	for name, c := range map[string]struct{ factors, typed, want string }{
		"an app":                {`{"totp":true}`, " 271 828", "totp:271828"},
		"a recovery key":        {`{"totp":true,"recovery":[0,3]}`, "0A1b-2c3d-4e5f-6789", "recovery:0a1b-2c3d-4e5f-6789"},
		"a Yubico OTP":          {`{"yubico":true}`, otp, "yubico:" + otp},
		"an app beside Yubico":  {`{"yubico":true,"totp":true}`, "271828", "totp:271828"},
		"only a security key":   {`{"webauthn":{"publicKey":{"rpId":"pve1"}}}`, "", ""},
		"no recovery keys left": {`{"webauthn":{},"recovery":[],"totp":false}`, "", ""},
	} {
		challenge := "PVE:!tfa!" + strings.ReplaceAll(c.factors, ":", "%3A") + ":6B2FE59A::c2lnbmVk"
		host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			data := map[string]any{"ticket": "PVE:root@pam:6B2FE59A::c2lnbmVk", "CSRFPreventionToken": "6B2FE59A:x"}
			if given := r.FormValue("tfa-challenge"); given == "" {
				data["ticket"], data["NeedTFA"] = challenge, 1
			} else if given != challenge || r.FormValue("password") != c.want || r.FormValue("username") != "root@pam" {
				w.WriteHeader(http.StatusUnauthorized)
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
		}))
		t.Cleanup(host.Close)
		_, err := access.AdministratorWithPassword(t.Context(), host.URL, nil, "root@pam", "secret")
		login, ok := errors.AsType[*access.SecondFactorError](err)
		if !ok || login.TakesCode() != (c.want != "") {
			t.Fatalf("%s: got %v", name, err)
		}
		if c.want == "" {
			continue
		}
		if _, err := login.Answer(t.Context(), "000000"); !errors.Is(err, access.ErrWrongCode) {
			t.Errorf("%s, with a wrong code: got %v", name, err)
		}
		if _, err := login.Answer(t.Context(), c.typed); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
