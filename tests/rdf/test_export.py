"""Three RDF libraries read a real export without a network, and the shapes and queries of rdf/ work on it."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import pyoxigraph
import pyshacl
from pyld import jsonld
from rdflib import RDF, Graph, Namespace
from rdflib.compare import isomorphic

ROOT = Path(__file__).parents[2]
BASE = "https://example.org/cellar.jsonld"
TERMS = Namespace("urn:hatrack:")
SELECTORS = ["has(device.name)", "device.name != 'ä\"'"]
SPECS = {
    "lead": {"supervises": ["critic", "absent"], "description": '"@id": <a> ä\n'},
    "critic": {"supervises": ["executor"], "throttles": {"conflictsWith": ["executor"]}},
    "tester": {"tunnel": True, "requirements": {"devices": [{"name": "phones", "class": "phone", "count": 5}]}},
    "trainer": {
        "port": 8080,
        "maxWearers": 1,
        "termSeconds": 28800,
        "succession": {"policy": "Queue"},
        "run": {"images": ["b", "a"], "sizes": [{"name": "small", "cpu": 2, "memory": "1Gi"}]},
        "requirements": {
            "node": ["true"],
            "devices": [{"name": "a", "class": "gpu", "selectors": SELECTORS}, {"name": "b", "class": "gpu"}],
        },
    },
}
ANSWERS = {
    "conflicts": [
        "critic executor true",
        "executor hat-designer false",
        "executor policy-admin false",
        "hat-designer policy-admin false",
    ],
    "devices": ["tester phone 5", "trainer gpu 2"],
    "never-worn": ["executor", "hat-designer", "observer", "policy-admin"],
    "supervisors": ["critic lead", "executor critic", "executor lead"],
    "unsupervised-writers": ["hat-designer", "policy-admin"],
}


def refuse_network(event, _arguments):
    if event in ("socket.connect", "socket.getaddrinfo"):
        raise AssertionError("a reader wants the network")


def export():
    with tempfile.TemporaryDirectory() as folder:

        def hatrack(command):
            return subprocess.check_output([os.environ["HATRACK"], command, "--cluster", folder], text=True)

        hatrack("init")
        for name, spec in SPECS.items():
            hat = {"apiVersion": "society.zeta.io/v1alpha1", "kind": "Hat", "metadata": {"name": name}, "spec": spec}
            hat["status"] = {"lifetimeWearers": 2, "reputation": 90}
            Path(folder, "hats", f"{name}.yaml").write_text(json.dumps(hat))
        return hatrack("export")


def graph(text, base=BASE):
    return Graph().parse(data=text, format="json-ld", base=base)


def validate(text):
    conforms, _, report = pyshacl.validate(graph(text), shacl_graph=str(ROOT / "rdf/shapes.ttl"))
    return conforms, report


class Export(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        sys.addaudithook(refuse_network)
        cls.text = export()
        cls.store = pyoxigraph.Store()
        cls.store.load(cls.text, pyoxigraph.RdfFormat.JSON_LD, base_iri=BASE)

    def test_all_read_the_same_triples(self):
        of_pyld = jsonld.to_rdf(json.loads(self.text), {"base": BASE, "format": "application/n-quads"})
        for triples in of_pyld, self.store.dump(format=pyoxigraph.RdfFormat.N_QUADS):
            self.assertTrue(isomorphic(graph(self.text), Graph().parse(data=triples, format="nt")))

    def test_expressions_keep_their_order(self):
        read = graph(self.text)
        [selectors] = read.objects(predicate=TERMS.selectors)
        self.assertEqual([str(text) for text in read.items(selectors)], SELECTORS)

    def test_the_hats_of_two_files_stay_apart(self):
        both = graph(self.text) + graph(self.text, "https://example.org/garage.jsonld")
        self.assertEqual(len(set(both.subjects(RDF.type, TERMS.Hat))), 16)

    def test_each_query_has_its_answer(self):
        queries = {path.stem: path.read_text() for path in (ROOT / "rdf/queries").iterdir()}
        self.assertEqual(queries.keys(), ANSWERS.keys())
        for name, query in queries.items():
            with self.subTest(name):
                self.assertEqual([" ".join(row) for row in graph(self.text).query(query)], ANSWERS[name])
                rows = [" ".join(term.value for term in row) for row in self.store.query(query)]
                self.assertEqual(rows, ANSWERS[name])

    def test_the_export_has_the_shapes(self):
        self.assertTrue(*validate(self.text))

    def test_the_shapes_reject_mistakes(self):
        for old, new, cause in [
            ('"#absent"', '"#lead"', "cycle of supervision"),
            ('"#policy-admin"', '"#observer"', "only one direction"),
            ("28800", '"8h"', "xsd:integer"),
            ('"termSeconds"', '"term"', "is closed"),
            ('"verbs"', '"verb"', "is closed"),
            ('"warmupSeconds": 0', '"quorumSize": 1', "warmupSeconds"),
            ('"gpu"', '"fpga"', "not in list"),
            ('"reputation": 90', '"unreadable": "why"', "could not read"),
            ("export/v1", "export/v2", "export/v1"),
        ]:
            with self.subTest(new):
                conforms, report = validate(self.text.replace(old, new, 1))
                self.assertFalse(conforms)
                self.assertIn(cause, report)
