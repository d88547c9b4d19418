//! The typed problem codes agree with the error reference and with the cluster's refusals.

use warifu_api::ProblemCode;
use warifu_protocol::Refusal;

#[test]
fn the_guide_says_what_to_do_after_each_code() {
    for code in ProblemCode::OF_COORDINATOR {
        assert!(include_str!("../../../api/errors.md").contains(&format!("`{}`", code.as_str())), "{code:?}");
    }
}

#[test]
fn each_code_of_the_cluster_is_a_refusal() {
    let refusals = warifu_testkit::variants::<Refusal>();
    for code in ProblemCode::OF_CLUSTER {
        assert!(refusals.contains(code.as_str()), "{code:?}");
    }
}
