"""Crash images. An *image* is the disks of all nodes at one moment of a run, with the record up to then.

* ``taking``: collects the images of a run, without changing it;
* ``plans``: the same run, with a crash at that moment;
* ``variants``: which crashes leave different bytes there;
* ``resumed``: runs such a plan from its image on, after ``earlier_record`` has written its past.

An image is only a shortcut. Without one, as in a first start, the whole plan runs.
"""
