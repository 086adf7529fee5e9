//! The operations of an SDK's AI client.

use serde_json::{Value, json};

use super::{POLL_INTERVAL, SdkDriver};
use nacre_testkit::wait::until;

impl SdkDriver {
    pub fn start_ai(sdk: &str) -> Self {
        let mut driver = Self::start(sdk);
        if sdk.starts_with("python") {
            driver.call_ok("load_ai", json!({}));
        }
        driver
    }

    pub fn call_ai(&mut self, method: &str, args: Value) -> Value {
        self.call_ok("ai", json!({"method": method, "args": args}))
    }

    pub fn assert_ai_fails(&mut self, method: &str, args: Value, code: u16) {
        let result = self.call("ai", json!({"method": method, "args": args}));
        let spellings = [format!("ErrCode:{code},"), format!("[{code}]")];
        let has_code = |error: &String| spellings.iter().any(|text| error.contains(text));
        let sdk = &self.sdk;
        assert!(result.as_ref().is_err_and(has_code), "{sdk}: {method} {args}: {result:?}");
    }

    /// Repeats a query until `accept` returns true, to allow for replication lag.
    pub fn call_ai_until(
        &mut self,
        method: &str,
        args: Value,
        accept: impl Fn(&Value) -> bool,
    ) -> Value {
        let (request, mut last) = (json!({"method": method, "args": args}), Err(String::new()));
        let what = format!("{}: {request}", self.sdk);
        until(&what, || {
            let result = self.call("ai", request.clone());
            let is_accepted = result.as_ref().is_ok_and(&accept);
            if !is_accepted {
                if result != last {
                    eprintln!("{what} returns {result:?}");
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            last = result;
            is_accepted
        });
        last.expect("an accepted result")
    }

    /// Waits until a listener receives a value that has `expected` at a JSON pointer.
    pub fn wait_ai_event(&mut self, pointer: &str, expected: Value) {
        let read = |event: &Value| (event["event"] == "ai").then(|| event["value"].clone());
        let read = |event: &Value| read(event)?.pointer(pointer).cloned();
        self.wait_event(&format!("{expected} at {pointer}"), read, &expected);
    }
}
