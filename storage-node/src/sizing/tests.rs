use super::*;
use crate::config::Listen;

const GIB: u64 = 1 << 30;

/// The number by which cgroup v1 says that there is no limit.
const UNLIMITED: u64 = 9_223_372_036_854_771_712;

fn machine(cgroup_bytes: u64) -> Machine {
    Machine {
        cpus: 2,
        memory_bytes: Some(16 * GIB),
        cgroup_bytes: Some(cgroup_bytes),
        volume_bytes: Some(100 * GIB),
        open_files: Some(1 << 20),
        has_data: false,
    }
}

/// The sizes of a cluster's node with these lines behind `[limits]`.
fn choose(limits: &str, machine: Machine) -> Result<Sizes, String> {
    let text = format!("data_dir = '/data'\n[tls]\nca = 'ca.pem'\ncertificate = 'node.pem'\nkey = 'node.key'\n[limits]\n{limits}");
    Sizes::choose(&Config::parse(&text, "node.toml", std::iter::empty()).expect("the file is valid"), &machine)
}

fn standalone(memory: &str, machine: Machine) -> Result<Sizes, String> {
    let mut config = Config::without_peers("/data".into(), Listen::default());
    config.limits.memory_bytes = Some(parse_size(memory)?);
    Sizes::choose(&config, &machine)
}

/// What the operator writes for a KVCluster that has the earlier defaults.
const FIXED: &str = "block_cache_bytes = 134217728\nwrite_buffer_bytes = 67108864\nlog_bytes = 536870912\n";

#[test]
fn the_memory_is_the_setting_or_the_limit_or_a_quarter_of_the_machine() {
    for (sizes, memory_bytes) in [
        (standalone("1GiB", machine(2 * GIB)), GIB),
        (choose("", machine(2 * GIB)), 2 * GIB),
        (choose("", machine(UNLIMITED)), 4 * GIB),
        (choose("memory_request_bytes = 536870912", machine(UNLIMITED)), 512 * MIB),
        (choose("memory_request_bytes = 1", machine(UNLIMITED)), 128 * MIB),
        (choose("memory_request_bytes = 536870912", machine(2 * GIB)), 2 * GIB),
        (choose("", Machine { memory_bytes: None, ..machine(UNLIMITED) }), 512 * MIB),
    ] {
        let sizes = sizes.expect("it starts");
        assert_eq!((sizes.memory_bytes, sizes.budgets, sizes.warnings), (memory_bytes, Budgets::of_memory(memory_bytes), vec![]));
    }
}

#[test]
fn stated_sizes_are_kept_with_a_warning_where_they_are_far_too_small() {
    let warnings = |cgroup_bytes| {
        let sizes = choose(FIXED, machine(cgroup_bytes)).expect("it starts");
        assert_eq!(sizes.budgets, Budgets::FIXED);
        sizes.warnings
    };
    assert_eq!([256 * MIB, GIB, 2 * GIB, 8 * GIB, UNLIMITED].map(|limit| warnings(limit).len()), [0, 0, 1, 3, 0]);
    assert_eq!(
        warnings(2 * GIB),
        [
            "limits.block_cache_bytes is 128MiB, far too small for 2GiB of memory: remove it (in a KVCluster: spec.limits.blockCache) to get 716MiB"
        ]
    );
}

#[test]
fn the_earlier_defaults_start_in_any_memory() {
    for (limits, cgroup_bytes, remedy) in [(FIXED, 128 * MIB, "raise it to 256MiB, or set"), ("", 64 * MIB, "raise it to 128MiB")] {
        let warnings = choose(limits, machine(cgroup_bytes)).expect("it starts").warnings;
        assert!(warnings[0].contains(remedy), "{warnings:?}");
    }
}

#[test]
fn a_cache_that_does_not_fit_is_refused_with_values_that_do() {
    let large = "block_cache_bytes = 4294967296\nwrite_buffer_bytes = 67108864\n";
    let refusal = choose(large, machine(2 * GIB)).expect_err("it does not fit");
    let remedy =
        "limit is 2GiB: raise it to 4224MiB, or set limits.block_cache_bytes to 750780416 and limits.write_buffer_bytes to 256901120";
    assert!(refusal.contains(remedy), "{refusal}");
    assert!(choose(large, machine(4_224 * MIB)).is_ok());
    assert!(choose("block_cache_bytes = 750780416\nwrite_buffer_bytes = 256901120\n", machine(2 * GIB)).is_ok());
    assert!(choose("block_cache_bytes = 8589934592\n", machine(UNLIMITED)).is_ok(), "a stated size may exceed a quarter of the machine");
}

#[test]
fn caches_and_the_account_together_leave_a_fifth_of_any_memory() {
    for (limits, memory) in [("", 128 * MIB), ("", 256 * MIB), ("", 8 * GIB), (FIXED, 128 * MIB), (FIXED, 256 * MIB)] {
        let sizes = choose(limits, machine(memory)).expect("it starts");
        let (plan, fixed) = (sizes.plan, BASE_BYTES + sizes.record_cache_bytes() + sizes.budgets.write_buffer_bytes);
        assert!(plan.account_bytes > memory / 4, "{plan:?}");
        assert!(limits == FIXED || plan.block_cache_bytes(plan.account_bytes / 3, 0) == plan.block_cache_bytes_max, "{plan:?}");
        for used in (0..=10).map(|tenths| plan.account_bytes * tenths / 10) {
            assert!(fixed + used + plan.block_cache_bytes(used, 0) <= memory * 4 / 5, "{used} of {plan:?}");
        }
    }
}

#[test]
fn memtables_and_loops_that_leave_no_account_are_replaced_with_a_warning() {
    let memtables = "block_cache_bytes = 8388608\nwrite_buffer_bytes = 419430400";
    for (limits, remedy, enough) in [(memtables, "raise it to 705MiB", 705 * MIB), ("loops = 64", "set limits.loops to 32 or less", GIB)] {
        let [sizes, fitting] = [512 * MIB, enough].map(|memory| choose(limits, machine(memory)).expect("older releases started with it"));
        assert!(sizes.warnings.concat().contains(remedy) && !fitting.warnings.concat().contains("until then"), "{sizes:?}");
        assert_eq!((sizes.budgets, sizes.loops), (Budgets::of_memory(512 * MIB), 1));
    }
}

#[test]
fn a_node_that_has_data_starts_with_a_cache_that_fits() {
    let sizes = choose("block_cache_bytes = 4294967296\n", Machine { has_data: true, ..machine(2 * GIB) }).expect("it starts");
    assert_eq!(sizes.budgets, Budgets::of_memory(2 * GIB));
    assert!(sizes.warnings[0].contains("set limits.block_cache_bytes to 750780416"), "{:?}", sizes.warnings);
}

#[test]
fn a_memory_setting_is_refused_with_a_value_that_works() {
    for (stated, remedy, works) in [("512", "set it to 128MiB or more", "128MiB"), ("3g", "limit is 2GiB: set it to 2GiB or less", "2GiB")]
    {
        let refusal = standalone(stated, machine(2 * GIB)).expect_err("it is refused");
        assert!(refusal.starts_with("--memory is") && refusal.ends_with(remedy), "{refusal}");
        assert_eq!(standalone(works, machine(2 * GIB)).map(|sizes| sizes.warnings), Ok(vec![]));
    }
    let refusal = choose("memory_bytes = 1\n", machine(2 * GIB)).expect_err("it is refused");
    assert!(refusal.starts_with("limits.memory_bytes is 1,") && refusal.contains("134217728"), "{refusal}");
}

#[test]
fn the_chosen_log_fits_the_volume_and_the_bound_of_the_archive() {
    let log_bytes = |limits, machine| choose(limits, machine).expect("it starts").budgets.log_bytes;
    assert_eq!(log_bytes("", Machine { volume_bytes: Some(GIB), ..machine(8 * GIB) }), 128 * MIB);
    let archive = "[archive]\nendpoint = 'http://s3.example'\nbucket = 'strata'\npath = 'shop/orders'\nambient_credentials = true\n\
                   local_log_bound_bytes = 536870912\n";
    assert_eq!(log_bytes(archive, machine(8 * GIB)), 512 * MIB);
}

#[test]
fn clients_and_tablets_leave_descriptors_to_the_log() {
    let divided = |open_files| {
        let sizes = choose("", Machine { open_files, ..machine(GIB) })?;
        Ok::<_, String>((sizes.connections, sizes.tablet_files, sizes.warnings.len()))
    };
    assert_eq!(divided(Some(1_024)), Ok((512, 256, 1)));
    assert_eq!(divided(Some(20_000)), Ok((10_000, 5_904, 0)));
    assert_eq!(divided(None), Ok((10_000, 2_083_056, 0)));
    let refusal = divided(Some(255)).expect_err("it is too low");
    assert!(refusal.contains("raise it to 20000 (ulimit -n"), "{refusal}");
}

#[test]
fn sizes_are_read_as_redis_docker_and_kubernetes_users_write_them() {
    for text in ["1536MiB", "1536Mi", "1536mb", "1536m", "1.5GiB", "1.5 G", "1610612736"] {
        assert_eq!(parse_size(text), Ok(1_536 * MIB), "{text}");
    }
    for text in ["", "GiB", "-1GiB", "2 lots", "1.2.3g", "50%"] {
        assert!(parse_size(text).is_err(), "{text}");
    }
}

#[test]
fn loops_are_half_of_the_cpus_as_far_as_the_memory_goes_unless_they_are_stated() {
    for (cpus, memory, limits, loops) in [(1, 8 * GIB, "", 1), (16, 8 * GIB, "", 8), (96, GIB / 2, "", 2), (2, GIB, "loops = 12", 12)] {
        assert_eq!(choose(limits, Machine { cpus, ..machine(memory) }).map(|sizes| sizes.loops), Ok(loops), "{cpus} CPUs");
    }
}
