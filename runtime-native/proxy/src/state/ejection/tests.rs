use super::*;
use crate::state::health::{FIRST_PAUSE, MAX_PAUSE};
use crate::state::table::Table;
use serde_json::{Value, json};
use std::time::Duration;

/// The table of the node `own`, with one route whose tasks are on the node `z`.
fn table(own: &str, tasks: &[Value], before: &Table) -> Table {
    let route = json!({
        "host": "a", "path": "/", "serviceId": "s", "port": 80, "stripPath": false, "redirect": "", "https": "off", "h2c": false,
        "sticky": false, "basicAuth": false, "users": [], "allow": [], "maxBody": 0, "rateRequests": 0, "rateSeconds": 0, "log": false,
    });
    let key = "MCowBQYDK2VwAyEAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    let peers =
        ["x", "y", "z"].map(|id| ("peer", json!({ "nodeId": id, "addr": "127.0.0.1:1", "key": key })));
    let others = [
        ("identity", json!({ "nodeId": own, "key": "" })),
        ("route", route),
        (
            "backends",
            json!({ "serviceId": "s", "tasks": tasks, "holdSeconds": 0 }),
        ),
    ];
    let entries = peers.into_iter().chain(others).map(|(kind, value)| {
        let text = json!({ "$case": kind, "value": value }).to_string();
        (text.clone(), (serde_json::from_str(&text).unwrap(), text))
    });
    Table::new(&entries.collect(), before)
}

fn tasks(versions: &[u64]) -> Vec<Value> {
    let task = |(i, version)| json!({ "id": format!("t{i}"), "nodeId": "z", "version": version });
    versions.iter().enumerate().map(task).collect()
}

struct Site {
    table: Table,
    now: Instant,
}

impl Site {
    fn new(tasks: &[Value]) -> Self {
        Self {
            table: table("x", tasks, &Table::default()),
            now: Instant::now(),
        }
    }

    fn route(&self) -> &Route {
        &self.table.routes["a/"]
    }

    fn respond(&self, index: usize, is_error: bool) {
        let target = &self.route().targets[index];
        let is_trial = target.health.is_ejected() && target.health.claim_trial(self.now);
        self.route().judge(target, is_trial, is_error, || self.now);
    }

    /// Sends each task `count` requests in turn, and returns the ejected ones.
    fn rounds(&self, count: usize, failing: &[usize]) -> Vec<usize> {
        let indexes = 0..self.route().targets.len();
        for index in indexes.clone().cycle().take(count * indexes.len()) {
            self.respond(index, failing.contains(&index));
        }
        indexes
            .filter(|it| self.route().targets[*it].health.is_ejected())
            .collect()
    }

    /// Lets the time pass until the first task is due for a trial.
    fn await_trial(&mut self) -> u64 {
        let end = lock(&self.route().targets[0].health.pause).unwrap().end;
        (end - std::mem::replace(&mut self.now, end)).as_secs()
    }
}

const NONE: [usize; 0] = [];

#[test]
fn ejects_after_five_errors_in_a_row() {
    let site = Site::new(&tasks(&[1, 1, 1]));
    assert_eq!(site.rounds(4, &[0]), NONE);
    site.rounds(1, &[]);
    assert_eq!(site.rounds(4, &[0]), NONE);
    assert_eq!(site.rounds(1, &[0]), [0]);
}

#[test]
fn ejects_none_in_an_outage_of_all_or_at_its_end() {
    let site = Site::new(&tasks(&[1, 1, 1]));
    site.rounds(3, &[]);
    assert_eq!(site.rounds(50, &[0, 1, 2]), NONE);
    assert_eq!(site.rounds(2, &[0]), NONE);
}

#[test]
fn needs_a_success_of_the_same_version_during_the_errors() {
    assert_eq!(Site::new(&tasks(&[2, 1, 1])).rounds(50, &[0]), NONE);
    let site = Site::new(&tasks(&[1, 1, 1]));
    site.rounds(3, &[]);
    (0..50).for_each(|_| site.respond(0, true));
    assert_eq!(site.rounds(0, &[]), NONE);
}

#[test]
fn ejects_at_most_half_also_after_a_scale_down() {
    let mut site = Site::new(&tasks(&[1; 5]));
    assert_eq!(site.rounds(50, &[0, 1, 2, 3]), [0, 1]);
    site.table = table("x", &tasks(&[1; 3]), &site.table);
    assert_eq!(site.rounds(0, &[]), [0]);
    site.table = table("x", &tasks(&[1]), &site.table);
    assert_eq!(site.rounds(0, &[]), NONE);
}

#[test]
fn ejects_none_while_a_version_on_probation_serves() {
    let mut all = tasks(&[1, 1, 2]);
    (all[2]["onProbation"], all[2]["standby"]) = (json!(true), json!(true));
    let mut site = Site::new(&all);
    assert_eq!(site.rounds(5, &[0]), [0]);
    all[2]["standby"] = json!(false);
    site.table = table("x", &all, &site.table);
    assert_eq!(site.rounds(50, &[0]), NONE);
}

#[test]
fn the_pause_grows_until_the_task_has_been_well_for_a_while() {
    let mut site = Site::new(&tasks(&[1, 1]));
    site.rounds(5, &[0]);
    assert_eq!(site.rounds(5, &[]), [0], "late responses are no trial");
    for seconds in [10, 20, 40, 80, 160, 300, 300] {
        assert_eq!(site.await_trial(), seconds);
        assert_eq!(site.rounds(3, &[0]), [0]);
    }
    for (well_for, seconds) in [(Duration::ZERO, 300), (MAX_PAUSE, 10)] {
        site.await_trial();
        assert_eq!(site.rounds(1, &[]), NONE);
        site.now += well_for;
        site.rounds(5, &[0]);
        assert_eq!(site.await_trial(), seconds);
    }
    let health = &site.route().targets[0].health;
    assert!(health.is_reported(site.now) && !health.is_reported(site.now + FIRST_PAUSE));
}

#[test]
fn nodes_start_at_different_tasks_also_after_a_change() {
    let turn = |table: &Table| table.routes["a/"].state.balancer.turn.fetch_add(7, Relaxed);
    for (rank, node) in ["x", "y"].into_iter().enumerate() {
        let first = table(node, &tasks(&[1, 1]), &Table::default());
        assert_eq!(turn(&first), rank);
        let same = table(node, &tasks(&[1, 1]), &first);
        assert_eq!(turn(&same), rank + 7);
        assert_eq!(turn(&table(node, &tasks(&[1, 1, 1]), &same)), rank);
    }
}
