//! The applications of a company, and which services and configs each process uses.

use super::contents::Config;
use super::metadata::Service;
use super::plan::Shape;
use crate::report::Report;
use crate::team;
use std::collections::HashSet;
use std::ops::Range;

pub(super) struct Application {
    /// Also the name of its user.
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) processes: Range<usize>,
    pub(super) services: Range<usize>,
    /// The configs that each of its processes listens to.
    pub(super) listened: Range<usize>,
}

#[derive(Clone)]
pub(super) struct Process {
    pub(super) application: usize,
    pub(super) subscriptions: Vec<usize>,
}

/// Applications, processes, services and configs are identified by their indexes here.
pub(super) struct Company {
    pub(super) shape: Shape,
    pub(super) namespaces: Vec<String>,
    pub(super) applications: Vec<Application>,
    pub(super) processes: Vec<Process>,
    pub(super) services: Vec<Service>,
    pub(super) configs: Vec<Config>,
}

impl Company {
    pub(super) fn new(shape: &Shape) -> Self {
        let mut company = Self {
            shape: shape.clone(),
            namespaces: (1..=shape.namespaces).map(|number| format!("team-{number:02}")).collect(),
            applications: Vec::new(),
            processes: Vec::new(),
            services: Vec::new(),
            configs: Vec::new(),
        };

        let applications = shape.dubbo_applications + shape.spring_applications;
        for index in 0..applications {
            company.add_application(team::share(shape.configs, index, applications));
        }
        for namespace in 0..shape.namespaces.min(applications) {
            company.assign_subscriptions(namespace);
        }
        company
    }

    fn add_application(&mut self, config_count: usize) {
        let shape = &self.shape;
        let index = self.applications.len();
        let name = format!("app-{:03}", index + 1);
        let namespace = self.namespaces[index % shape.namespaces].clone();
        let is_dubbo = index < shape.dubbo_applications;

        let replicas = if is_dubbo { shape.dubbo_replicas } else { shape.spring_replicas };
        let process = Process { application: index, subscriptions: Vec::new() };
        let processes = append(&mut self.processes, vec![process; replicas]);

        let services = if is_dubbo {
            append(&mut self.services, (0..shape.interfaces).map(|at| Service::dubbo(&name, at)))
        } else {
            append(&mut self.services, [Service::spring(&name)])
        };

        let new_config = |at| Config::new(&namespace, &name, at, shape.config_bytes);
        let configs = append(&mut self.configs, (0..config_count).map(new_config));
        let listened = configs.start..configs.start + shape.listeners.min(config_count);

        self.applications.push(Application { name, namespace, processes, services, listened });
    }

    /// Divides a namespace's services into blocks, and its processes evenly among the blocks.
    /// Consecutive processes receive the same lists, which the generator then decodes only once.
    fn assign_subscriptions(&mut self, namespace: usize) {
        let members = self.applications.iter().skip(namespace).step_by(self.shape.namespaces);
        let services: Vec<_> = members.clone().flat_map(|it| it.services.clone()).collect();
        let processes: Vec<_> = members.flat_map(|it| it.processes.clone()).collect();

        let block_size = self.shape.subscriptions.min(services.len());
        let blocks = services.len().div_ceil(block_size.max(1));
        for (rank, &process) in processes.iter().enumerate() {
            // The offset of one half selects the services of other applications.
            let first = rank * blocks / processes.len() * block_size + services.len() / 2;
            let block = (first..first + block_size).map(|at| services[at % services.len()]);
            self.processes[process].subscriptions = block.collect();
        }
    }

    pub(super) fn application_of(&self, process: usize) -> &Application {
        &self.applications[self.processes[process].application]
    }

    pub(super) fn instance_count(&self) -> usize {
        self.applications.iter().map(|it| it.processes.len() * it.services.len()).sum()
    }

    pub(super) fn report_size(&self, report: &mut Report) {
        let subscriptions = self.processes.iter().flat_map(|process| &process.subscriptions);
        let subscribed: HashSet<_> = subscriptions.clone().collect();

        for (name, count) in [
            ("processes", self.processes.len()),
            ("instances", self.instance_count()),
            ("services", self.services.len()),
            ("subscribed_services", subscribed.len()),
            ("subscriptions", subscriptions.count()),
            ("configs", self.configs.len()),
        ] {
            report.add_count(name, count as u64, &name.replace('_', " "));
        }
    }
}

/// Appends `items` and returns their indexes.
fn append<T>(all: &mut Vec<T>, items: impl IntoIterator<Item = T>) -> Range<usize> {
    let start = all.len();
    all.extend(items);
    start..all.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_service_has_subscribers_at_any_scale() {
        for (scale, instances) in [(1.0, 701_000.0), (0.13, 91_130.0), (0.0001, 1_760.0)] {
            let mut report = Report::new("", "", String::new());
            Company::new(&Shape::from_arguments("").scaled(scale)).report_size(&mut report);

            assert_eq!(report.value("instances"), Some(instances));
            assert_eq!(report.value("subscribed_services"), report.value("services"));
        }
    }

    #[test]
    fn processes_subscribe_to_distinct_services_of_their_namespace() {
        let company =
            Company::new(&Shape::from_arguments("--interfaces 1 --namespaces 70").scaled(0.1));
        for (index, process) in company.processes.iter().enumerate() {
            let distinct: HashSet<_> = process.subscriptions.iter().collect();
            assert_eq!(distinct.len(), process.subscriptions.len());

            for service in distinct {
                let owner = company.applications.iter().find(|it| it.services.contains(service));
                assert_eq!(owner.unwrap().namespace, company.application_of(index).namespace);
            }
        }
    }

    #[test]
    fn names_are_unique() {
        let company = Company::new(&Shape::from_arguments("--interfaces 300").scaled(0.01));
        let services: HashSet<_> = company.services.iter().map(|it| &it.name).collect();
        let configs: HashSet<_> = company.configs.iter().map(|it| &it.data_id).collect();
        assert_eq!((services.len(), configs.len()), (1_201, 200));
    }
}
